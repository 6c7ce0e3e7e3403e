import type { SeedOptions, SimulationReport } from 'quorate/tables'
import * as bank from './bank.ts'
import * as shop from './shop.ts'
import * as wiki from './wiki.ts'

interface Program {
  readonly MISTAKES: readonly string[]
  simulate(options: SeedOptions, mistake?: string): Promise<SimulationReport>
}

export const PROGRAMS: Readonly<Record<string, Program>> = { shop, bank, wiki }
