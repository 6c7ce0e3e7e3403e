/**
 * Makes tests of the seeded promises. A title is `PROMISE, WAY, PROTOCOL: CASE`. FIRST_SEED selects
 * the cases and their details, and `QUORATE_TESTS=all` runs every case instead of a sample.
 */
import { createHash } from 'node:crypto'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, it } from 'vitest'
import { pick, seededRandom } from '../../../src/base/random.js'
import { capacity } from './capacity.js'
import type { Case, SeededPromise } from './case.js'
import { CELLS, type Cell } from './cells.js'
import { fleets } from './fleets.js'
import { createPki } from './pki.js'
import { procedures } from './procedures.js'
import { release } from './release.js'
import { Scene } from './scene.js'
import type { Site } from './site.js'
import { WAYS } from './ways.js'

export const SEEDED_PROMISES = { procedures, fleets, capacity, release }

const FIRST_SEED = process.env.FIRST_SEED || '1'
const RUNS_ALL = process.env.QUORATE_TESTS === 'all'
/** The largest case needs 40 s of CPU time, which takes several minutes on a busy machine. */
const CASE_MS_MAX = 900_000

type OnSite = (script: (site: Site) => Promise<void>, seed: number) => Promise<void>

export function testSeededCases(onSite: OnSite, { isSimulated }: { isSimulated: boolean }): void {
  let root = ''
  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), 'quorate-contract-'))
    return createPki(join(root, 'pki'))
  })
  afterAll(() => rmSync(root, { recursive: true }))

  async function violationsOf(cell: Cell, { run }: Case, seed: number): Promise<readonly string[]> {
    // A case may replace keys and certificates.
    const pki = mkdtempSync(join(root, 'case-'))
    cpSync(join(root, 'pki'), pki, { recursive: true })
    let violations: readonly string[] = []
    await onSite(async (site) => {
      const scene = new Scene(site, cell.protocol, WAYS[cell.way], pki)
      violations = await run(scene, seededRandom(seed)).finally(() => scene.close())
    }, seed)
    return violations
  }

  for (const cell of CELLS)
    for (const one of casesOf(cell, isSimulated)) {
      const title = `${nameOf(cell)}: ${one.name}`
      it(title, { concurrent: !isSimulated, timeout: CASE_MS_MAX }, async () => {
        const file = isSimulated ? 'seeded-simulated' : 'seeded-processes'
        const variables = `FIRST_SEED=${FIRST_SEED}${RUNS_ALL ? ' QUORATE_TESTS=all' : ''}`
        const repeat = `To repeat: ${variables} npx vitest run --project contract ${file} -t '${title}'`
        const violations = await violationsOf(cell, one, seedOf(title)).catch((cause) => {
          throw new Error(`${cause}\n${repeat}`, { cause })
        })
        if (violations.length > 0) throw new Error([...violations, repeat].join('\n'))
      })
    }
}

function casesOf(cell: Cell, isSimulated: boolean): readonly Case[] {
  const promises: Partial<Record<string, SeededPromise>> = SEEDED_PROMISES
  const { promise, way, protocol, verdict } = cell
  if (verdict.is === 'void') return []
  const groups = promises[promise]?.({ way: WAYS[way], protocol, isSimulated }) ?? []
  const random = seededRandom(seedOf(nameOf(cell)))
  return groups.flatMap((cases) => (RUNS_ALL || cases.length === 0 ? cases : pick(random, cases)))
}

function nameOf({ promise, way, protocol }: Cell): string {
  return `${promise}, ${way}, ${protocol}`
}

/** Each case has its own seed, so it behaves the same when it runs alone. */
function seedOf(title: string): number {
  return createHash('sha256').update(`${FIRST_SEED} ${title}`).digest().readUInt32BE()
}
