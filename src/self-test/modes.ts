/** The named ways to run the simulator. CI, mutants and tests select their runs from this table. */
import { WALL_CLOCK_KINDS } from '../sim/faults.js'
import type { Job } from '../sim/job.js'

export type Mode = Omit<Job, 'seed'>

const AS_DRAWN = { machine: 'ledger', nodes: null, faults: null, liars: null } as const
const RAFT: Mode = { ...AS_DRAWN, protocol: 'raft', forMs: 30_000 }
const PBFT: Mode = { ...AS_DRAWN, protocol: 'pbft', forMs: 10_000 }
const RAFT_ETCD: Mode = { ...RAFT, machine: 'etcd', forMs: 10_000 }
const RAFT_NODES: Mode = { ...RAFT, wholeNodes: true, forMs: 15_000 }
const DEPLOYS = [
  'deploy',
  'kill',
  'power-loss',
  'restart-all',
  'suspend',
  'partition',
  'one-way-cut',
  'reset',
  'slow-disk',
]

const ARCHIVE = ['archive', 'kill', 'power-loss', 'stop', 'suspend', 'partition', 'slow-disk']
const RESTORES = ['restores', 'kill', 'power-loss', 'stop', 'suspend', 'partition', 'slow-disk']
const WATCHES = [
  'shared-watches',
  'kill',
  'power-loss',
  'stop',
  'suspend',
  'partition',
  'half-open',
]
const VOTES = ['false-votes', 'kill', 'power-loss', 'restart-all', 'suspend', 'partition']
const ADVERSARY = ['adversary', 'kill', 'power-loss', 'stop', 'restart-all', 'partition', 'reset']

const COSTLY_READS = ['costly-reads', 'kill', 'suspend', 'partition', 'reset']

const CLOCKS = [
  ...WALL_CLOCK_KINDS,
  'byzantine-wrong-time',
  'paused',
  'suspended',
  'slow-disk',
  'slow-machine',
  'process-killed',
  'link-clogged',
  'message-lost',
]

const TABLE = {
  raft: RAFT,
  'raft-small': { ...RAFT, smallLimits: true },
  'raft-members': { ...RAFT, memberChanges: true },
  'raft-members-small': { ...RAFT, memberChanges: true, smallLimits: true },
  'raft-etcd': RAFT_ETCD,
  'raft-etcd-small': { ...RAFT_ETCD, smallLimits: true },
  'raft-stalls': { ...RAFT_ETCD, faults: ['leader-stalled'] },
  'raft-nodes': RAFT_NODES,
  'raft-first-start': {
    ...RAFT_NODES,
    faults: ['first-start', 'kill', 'power-loss', 'partition', 'one-way-cut'],
  },
  'raft-auto-join': {
    ...RAFT_NODES,
    forMs: 35_000,
    faults: [
      'auto-join',
      'kill',
      'power-loss',
      'stop',
      'suspend',
      'partition',
      'one-way-cut',
      'slow-disk',
    ],
  },
  'raft-moves': {
    ...RAFT_NODES,
    forMs: 25_000,
    faults: [
      'moves',
      'kill',
      'power-loss',
      'stop',
      'suspend',
      'partition',
      'one-way-cut',
      'slow-disk',
      'hanging-name',
    ],
  },
  'raft-archive': { ...RAFT_NODES, forMs: 12_000, faults: ARCHIVE },
  'raft-writers': { ...RAFT_NODES, forMs: 30_000, faults: ['second-writer'] },
  'raft-restores': { ...RAFT_NODES, forMs: 20_000, faults: RESTORES },
  'raft-tables': { ...RAFT_NODES, tables: true, forMs: 10_000 },
  'raft-progress': { ...RAFT_NODES, tables: true, progress: true, forMs: 5_000 },
  'raft-reads': { ...RAFT_NODES, tables: true, reads: true, forMs: 5_000 },
  'raft-watches': { ...RAFT_NODES, forMs: 12_000, faults: WATCHES },
  'raft-deploys': { ...RAFT_NODES, faults: DEPLOYS },
  'raft-costly-reads': { ...RAFT_NODES, forMs: 4_000, faults: COSTLY_READS },
  'raft-overload': { ...RAFT_NODES, forMs: 12_000, faults: ['overload'] },
  pbft: PBFT,
  'pbft-small': { ...PBFT, smallLimits: true },
  'pbft-members': { ...PBFT, memberChanges: true },
  'pbft-etcd': { ...PBFT, machine: 'etcd', forMs: 5_000 },
  'pbft-clocks': { ...PBFT, machine: 'etcd', forMs: 15_000, faults: CLOCKS },
  'pbft-slow-links': {
    ...PBFT,
    machine: 'etcd',
    forMs: 100_000,
    faults: [...CLOCKS, 'links-slow'],
  },
  'pbft-nodes': { ...PBFT, wholeNodes: true, forMs: 8_000 },
  'pbft-archive': { ...PBFT, wholeNodes: true, forMs: 10_000, faults: ARCHIVE },
  'pbft-tables': { ...PBFT, wholeNodes: true, tables: true, forMs: 10_000 },
  'pbft-progress': { ...PBFT, wholeNodes: true, tables: true, progress: true, forMs: 5_000 },
  'pbft-votes': { ...PBFT, wholeNodes: true, forMs: 15_000, faults: VOTES },
  'pbft-adversary': { ...PBFT, wholeNodes: true, forMs: 8_000, faults: ADVERSARY },
  'pbft-restores': { ...PBFT, wholeNodes: true, forMs: 12_000, faults: RESTORES },
  'pbft-deploys': { ...PBFT, wholeNodes: true, forMs: 8_000, faults: DEPLOYS },
  'pbft-overload': { ...PBFT, wholeNodes: true, forMs: 12_000, faults: ['overload'] },
  'pbft-cpu-overload': { ...PBFT, wholeNodes: true, forMs: 5_000, faults: ['cpu-overload'] },
  'pbft-costly-reads': { ...PBFT, wholeNodes: true, forMs: 4_000, faults: COSTLY_READS },
  'pbft-starvation': { ...PBFT, wholeNodes: true, forMs: 8_000, faults: ['starvation'] },
} satisfies Record<string, Mode>

export type ModeName = keyof typeof TABLE

export const MODES: Readonly<Record<ModeName, Mode>> = TABLE
