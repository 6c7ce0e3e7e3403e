/** Limits of what a node may use, however long it runs. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { LocalNode } from '../../../../src/cli/local/node.js'

const MIB = 1024 * 1024

export const LIMITS = {
  memoryMib: 600,
  descriptors: 250,
  /** Without the recordings of incidents. */
  diskMib: 340,
  /** Each election may add a recording, until the folder has the size that docs/reference/diagnostics.md allows. */
  incidentsMib: 256,
  /** How late the event loop is in nine of ten measurements of the last seconds. */
  eventLoopMs: 1_000,
} as const

/** Other programs may delay a node for some seconds. More measurements in a row are its own. */
const EXCEEDED_MAX = 3

export type Usage = { -readonly [K in keyof typeof LIMITS]: number }

/** Measures running nodes, and remembers the largest values. Linux. */
export class Usages {
  readonly most: Usage = {
    memoryMib: 0,
    descriptors: 0,
    diskMib: 0,
    incidentsMib: 0,
    eventLoopMs: 0,
  }

  /** How many times in a row a node has exceeded a limit. */
  readonly #exceeded = new Map<string, number>()

  /** Returns null for a node that is down, starts or ends. Throws if it keeps exceeding a limit. */
  async check(node: LocalNode): Promise<Usage | null> {
    const usage = await usageOf(node).catch(() => null)
    if (usage === null) return null
    for (const name of Object.keys(LIMITS) as (keyof Usage)[]) {
      const what = `${node.name} ${name}`
      const value = usage[name]
      this.most[name] = Math.max(this.most[name], value)
      const times = value > LIMITS[name] ? (this.#exceeded.get(what) ?? 0) + 1 : 0
      this.#exceeded.set(what, times)
      if (times > EXCEEDED_MAX)
        throw new Error(
          `${node.name} exceeds a limit: ${name} ${Math.round(value)}, not ${LIMITS[name]}`,
        )
    }
    return usage
  }
}

async function usageOf(node: LocalNode): Promise<Usage> {
  const { pid } = node.process.child
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const response = await fetch(`http://${node.endpoint}/metrics`, {
    signal: AbortSignal.timeout(10_000),
  })
  const lag = /^nodejs_eventloop_lag_p90_seconds ([0-9.e-]+)$/m.exec(await response.text())
  return {
    memoryMib: Number(/^VmRSS:\s+([0-9]+) kB$/m.exec(status)?.[1]) / 1_024,
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    ...sizesOf(node.dataDir),
    eventLoopMs: Number(lag?.[1] ?? 0) * 1_000,
  }
}

function sizesOf(dir: string): Pick<Usage, 'diskMib' | 'incidentsMib'> {
  const sizes = { diskMib: 0, incidentsMib: 0 }
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    // A file may be deleted meanwhile.
    const bytes = statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false })?.size ?? 0
    sizes[entry.parentPath === join(dir, 'incidents') ? 'incidentsMib' : 'diskMib'] += bytes / MIB
  }
  return sizes
}
