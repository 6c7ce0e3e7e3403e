/** The scenarios ("worlds") that `quorate explore --protocol pbft` searches. */

export interface PbftWorld {
  readonly name: string
  readonly about: string
  readonly replicas: number
  /** Number of the Byzantine replica (n1, n2, ...). The primary of view v has number v+1. */
  readonly byzantine: number
  /** Whether the last replica is added or removed at index 1. Each epoch then has one view. */
  readonly change?: 'add' | 'remove'
  /** Number of views, starting at 0. */
  readonly views: number
  readonly indices: number
  readonly checkpointInterval: number
  /** The moves that set up the search's first state, worded as in a counterexample's path. */
  readonly begin: readonly string[]
  /** The search stops after this many states. */
  readonly statesMax: number
  /** Whether the search must reach every state within the limits. */
  readonly whole: boolean
  /** If present, the seed of random walks that replace the breadth-first search. */
  readonly walksFrom?: number
}

const FOUR = {
  replicas: 4,
  views: 2,
  indices: 1,
  // Larger than any index used, so there are no checkpoints and nothing is beyond the window.
  checkpointInterval: 64,
  begin: [],
  statesMax: 1_000_000,
  whole: true,
}
const SAMPLED = { ...FOUR, indices: 2, statesMax: 10_000, whole: false, walksFrom: 1 }
const THREE = { ...FOUR, views: 3, statesMax: 10_000, whole: false, walksFrom: 1 }

/**
 * View 1 has begun without a batch that only one replica had prepared in view 0, and proposes
 * another one.
 */
const SECOND_VIEW = [
  'n1 is asked for A',
  'n3 <- PrePrepare 0/1 A',
  'n1 <- Prepare 0/1 A of n3, Prepare 0/1 A of n4',
  'n2 has waited long enough',
  'n3 has waited long enough',
  'n2 <- ViewChange 1 of n3 [], ViewChange 1 of n4 []',
  'n3 <- NewView 1 of [n2 n3 n4]: []',
  'n2 is asked for B',
  'n3 <- PrePrepare 1/1 B',
]

const CHANGING = { ...FOUR, replicas: 5, views: 1, indices: 2, byzantine: 1 }

/** Returns moves after which `backups` have prepared the membership change and one more batch. */
function preparedBy(backups: readonly string[], others: number): string[] {
  return ['0/1 change', '0/2 A'].flatMap((slot) => [
    ...backups.map((id) => `${id} <- PrePrepare ${slot}`),
    ...backups.map((id) => {
      const voters = backups.filter((one) => one !== id).slice(-others)
      return `${id} <- ${voters.map((one) => `Prepare ${slot} of ${one}`).join(', ')}`
    }),
  ])
}

/** The scenarios to search. The slowest is listed last, because the runner starts from the end. */
export const PBFT_WORLDS: readonly PbftWorld[] = [
  {
    ...FOUR,
    name: 'six',
    about: 'six replicas, one view; n1 lies, who leads it',
    replicas: 6,
    views: 1,
    byzantine: 1,
  },
  {
    ...CHANGING,
    name: 'adding',
    about: 'a fifth replica is added, and an index after that is prepared; n1 lies, who leads',
    change: 'add',
    begin: preparedBy(['n2', 'n3', 'n4'], 1),
  },
  {
    ...CHANGING,
    name: 'removing',
    about: 'one of five is removed, and an index after that is prepared; n1 lies, with its key too',
    change: 'remove',
    begin: preparedBy(['n2', 'n3', 'n4', 'n5'], 2),
  },
  { ...FOUR, name: 'lying-successor', about: 'two views; n2 lies, who leads view 1', byzantine: 2 },
  { ...FOUR, name: 'lying-backup', about: 'two views; n3 lies, who leads neither', byzantine: 3 },
  { ...FOUR, name: 'lying-primary', about: 'two views; n1 lies, who leads view 0', byzantine: 1 },
  {
    ...FOUR,
    name: 'three-views',
    about: 'a third view, from where two batches are prepared in two views; n4 lies',
    views: 3,
    byzantine: 4,
    begin: SECOND_VIEW,
  },
  {
    ...FOUR,
    name: 'checkpoint',
    about: 'two views, and a checkpoint behind the index; n2 lies, who leads view 1',
    byzantine: 2,
    checkpointInterval: 1,
  },
  {
    ...SAMPLED,
    name: 'two-checkpoints',
    about: 'two indices, and a checkpoint behind each, sampled; n2 lies',
    byzantine: 2,
    checkpointInterval: 1,
    statesMax: 2_000,
  },
  {
    ...THREE,
    name: 'three-views-1',
    about: 'three views, sampled; n1 lies, who leads view 0',
    byzantine: 1,
  },
  {
    ...THREE,
    name: 'three-views-2',
    about: 'three views, sampled; n2 lies, who leads view 1',
    byzantine: 2,
  },
  {
    ...THREE,
    name: 'three-views-3',
    about: 'three views, sampled; n3 lies, who leads view 2',
    byzantine: 3,
  },
  { ...SAMPLED, name: 'two-indices-2', about: 'two indices, sampled; n2 lies', byzantine: 2 },
  { ...SAMPLED, name: 'two-indices-3', about: 'two indices, sampled; n3 lies', byzantine: 3 },
  { ...SAMPLED, name: 'two-indices-1', about: 'two indices, sampled; n1 lies', byzantine: 1 },
]
