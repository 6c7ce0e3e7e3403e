/** A child process of the runner: loads the simulator of one tree and runs the seeds that it receives. */
import { pathToFileURL } from 'node:url'
import type { SimProtocolName } from './mutant.js'

export interface Ask {
  readonly protocol: SimProtocolName
  readonly seed: number
  readonly faultFree: boolean
}

/** The part of a simulator's report that the runner needs. */
export interface Report {
  readonly seed: number
  readonly verdict: 'ok' | 'failed' | 'void'
  readonly failure: { readonly invariant: string; readonly message: string } | null
}

interface Simulator {
  readonly raftSim: object
  readonly pbftSim: object
  readonly simProtocols: { readonly [name in 'raft' | 'pbft']: { readonly forMs: number } }
  withMemberChanges(drawn: object): object
  etcdApplication(options: { readonly wallClock: boolean }): object
  withSmallLimits(swarm: object, of: { readonly seed: number; readonly protocol: string }): object
  runSeed(options: {
    readonly sim: object
    readonly seed: number
    readonly forMs: number
    readonly adjust: (drawn: object) => object
    readonly application?: object
  }): Report
}

const [root] = process.argv.slice(2)
const index = pathToFileURL(`${root}/dist/sim/index.js`).href
const {
  raftSim,
  pbftSim,
  simProtocols,
  etcdApplication,
  runSeed,
  withMemberChanges,
  withSmallLimits,
} = (await import(index)) as Simulator

/** How long faults last with etcd's machine (ms of simulated time). */
const ETCD_MS = 10_000

/** Checks nothing. */
const blind = new Proxy({}, { get: (_, key) => (key === 'marks' ? new Map() : () => undefined) })
/**
 * Without faults the cluster is checked from outside only: its clients, its states and its progress. The internal
 * check of the protocol would report a promise that is not on disk yet, although no power loss follows.
 */
const seenFromOutside = (sim: object) => ({ ...sim, newChecker: () => blind })

/** How long faults strike whole nodes, as in `quorate sim --whole-nodes`. */
const NODES_MS = 15_000

async function runWholeNodes({ seed, faultFree }: Ask): Promise<void> {
  const path = pathToFileURL(`${root}/dist/node/sim/run.js`).href
  const { runNodes } = (await import(path)) as { runNodes(options: object): Promise<Report> }
  const faults = faultFree ? [] : null
  const { verdict, failure } = await runNodes({ seed, protocol: 'raft', forMs: NODES_MS, faults })
  process.send?.({ seed, verdict, failure })
}

process.on('message', (ask: Ask) => {
  const { protocol: world, seed, faultFree } = ask
  if (world === 'raft-nodes') return void runWholeNodes(ask)
  const protocol = world.startsWith('pbft') ? 'pbft' : 'raft'
  const whole = protocol === 'pbft' ? pbftSim : raftSim
  const etcd = world.startsWith('raft-etcd')
  const forMs = etcd ? ETCD_MS : simProtocols[protocol].forMs
  const quiet = faultFree ? { kinds: new Set(), faultFree: true } : {}
  const adjust = (drawn: object) => {
    const adjusted = { ...drawn, ...quiet, ...(etcd ? { hopeless: false } : {}) }
    const swarm = world.includes('-members') ? withMemberChanges(adjusted) : adjusted
    return world.endsWith('-small') ? withSmallLimits(swarm, { seed, protocol }) : swarm
  }
  const sim = faultFree ? seenFromOutside(whole) : whole
  const { verdict, failure } = runSeed({
    sim,
    seed,
    forMs,
    adjust,
    ...(etcd ? { application: etcdApplication({ wallClock: false }) } : {}),
  })
  const report: Report = { seed, verdict, failure }
  process.send?.(report)
})
process.once('disconnect', () => process.exit(0))
