/** The scenarios ("worlds") that `quorate explore --protocol raft` searches. */
import type { SetupStep } from './begin.js'
import type { Bounds } from './bounds.js'
import type { WorldChange } from './raft.js'

export interface RaftWorld {
  readonly name: string
  readonly about: string
  readonly bounds: Bounds
  /** The setup script. It starts from a new cluster, whose nodes are in term 1 with one entry. */
  readonly begin: readonly SetupStep[]
  /** Number of elections in `begin`. */
  readonly termsBegun: number
  readonly appendEntriesMax?: number
  /** The membership change that the first proposal requests, if any. */
  readonly change?: WorldChange
  /** Whether the leader's connections may close, as an alternative to an election timeout. */
  readonly disconnects?: boolean
  /** The search stops after this many states. */
  readonly statesMax: number
  /** Whether the search must reach every state within the limits. */
  readonly whole: boolean
}

const ALL = [0, 1, 2]
const ELECTION = 'election timeout'

const NOTHING: Bounds = {
  terms: 1,
  flights: 4,
  crashes: 0,
  drops: 0,
  duplicates: 0,
  entries: 0,
  timeouts: 0,
  resends: 0,
  stepDowns: 0,
  reads: 0,
}

const ELECTED = electedAmong(ALL)
const ELECTED_OF_FOUR = electedAmong([...ALL, 3])

function electedAmong(among: readonly number[]): readonly SetupStep[] {
  return [
    { type: 'elect', at: 0, name: ELECTION, among },
    { type: 'timer', at: 0, name: 'heartbeat' },
    { type: 'settle', among },
    { type: 'timer', at: 0, name: 'heartbeat' },
    { type: 'settle', among },
  ]
}

const SPLIT: readonly SetupStep[] = [
  { type: 'elect', at: 0, name: ELECTION, among: [0, 1] },
  { type: 'elect', at: 2, name: ELECTION, among: [1, 2] },
]

/** The leader has appended the joint configuration, and only the learner has received it. */
const HALF_REPLACED: readonly SetupStep[] = [
  ...ELECTED_OF_FOUR,
  { type: 'propose', at: 0 },
  { type: 'settle', among: [0, 3] },
]

/** The leader has appended the final configuration, and only the new voter has received it. */
const REPLACED: readonly SetupStep[] = [
  ...ELECTED_OF_FOUR,
  { type: 'propose', at: 0 },
  { type: 'settle', among: [0, 2, 3] },
  { type: 'timer', at: 0, name: 'the next step of a change' },
  { type: 'settle', among: [0, 3] },
]

export const RAFT_WORLDS: readonly RaftWorld[] = [
  {
    name: 'smallest',
    about: 'one election, two timeouts',
    bounds: { ...NOTHING, timeouts: 2, flights: 3 },
    begin: [],
    termsBegun: 0,
    statesMax: 200_000,
    whole: true,
  },
  {
    name: 'rivals',
    about: 'two elections, two timeouts',
    bounds: { ...NOTHING, terms: 2, timeouts: 2 },
    begin: [],
    termsBegun: 0,
    statesMax: 1_000_000,
    whole: true,
  },
  {
    name: 'restarts',
    about: 'one election, two timeouts, a crash',
    bounds: { ...NOTHING, timeouts: 2, crashes: 1 },
    begin: [],
    termsBegun: 0,
    statesMax: 1_000_000,
    whole: true,
  },
  {
    name: 'repeats',
    about: 'one election, two timeouts, a drop, a duplicate',
    bounds: { ...NOTHING, timeouts: 2, drops: 1, duplicates: 1 },
    begin: [],
    termsBegun: 0,
    statesMax: 1_000_000,
    whole: true,
  },
  {
    name: 'elections',
    about: 'three elections, three timeouts',
    bounds: { ...NOTHING, terms: 3, timeouts: 3, flights: 3 },
    begin: [],
    termsBegun: 0,
    statesMax: 1_000_000,
    whole: true,
  },
  {
    name: 'entry',
    about: 'an entry and another election, from an elected leader',
    bounds: { ...NOTHING, entries: 1, timeouts: 1, resends: 1 },
    begin: ELECTED,
    termsBegun: 1,
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'entry-lost',
    about: 'an entry, another election, a crash, two drops and a duplicate, from an elected leader',
    bounds: {
      ...NOTHING,
      entries: 1,
      timeouts: 1,
      crashes: 1,
      drops: 2,
      duplicates: 1,
      flights: 3,
    },
    begin: ELECTED,
    termsBegun: 1,
    statesMax: 5_000_000,
    whole: true,
  },
  {
    name: 'entries',
    about: 'two entries and another election, from an elected leader',
    bounds: { ...NOTHING, entries: 2, timeouts: 1 },
    begin: ELECTED,
    termsBegun: 1,
    statesMax: 2_000_000,
    whole: true,
  },
  {
    name: 'disconnected',
    about:
      "an entry, and two closings of the leader's connections or timeouts, from an elected leader",
    bounds: { ...NOTHING, entries: 1, timeouts: 2, resends: 1, flights: 3 },
    begin: ELECTED,
    termsBegun: 1,
    disconnects: true,
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'faults',
    about: 'three terms, two entries, a crash, two drops and a duplicate, from the formed cluster',
    bounds: {
      ...NOTHING,
      terms: 3,
      entries: 2,
      timeouts: 4,
      crashes: 1,
      drops: 2,
      duplicates: 1,
      resends: 1,
    },
    begin: [],
    termsBegun: 0,
    statesMax: 1_000_000,
    whole: false,
  },
  {
    name: 'split',
    about: 'two leaders of two terms, each with an entry that nobody else has, and one more',
    bounds: { ...NOTHING, timeouts: 2, stepDowns: 1, resends: 1, flights: 3 },
    begin: SPLIT,
    termsBegun: 2,
    appendEntriesMax: 1,
    statesMax: 1_000_000,
    whole: true,
  },
  {
    name: 'figure-8',
    about: 'as in Figure 8 of the paper: the first of the two leads again, and the other may yet',
    bounds: { ...NOTHING, timeouts: 2, stepDowns: 1, resends: 1, flights: 3 },
    begin: [
      ...SPLIT,
      { type: 'timer', at: 0, name: 'no answers from a majority' },
      { type: 'elect', at: 0, name: ELECTION, among: [0, 1] },
    ],
    termsBegun: 3,
    appendEntriesMax: 1,
    statesMax: 4_000_000,
    whole: true,
  },
  {
    name: 'removal',
    about: 'a member is removed, and another election, from an elected leader',
    bounds: { ...NOTHING, entries: 1, timeouts: 1, resends: 2, flights: 3 },
    begin: ELECTED,
    termsBegun: 1,
    change: 'remove',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'replacement',
    about: 'a learner takes the place of a voter, and another election, from an elected leader',
    bounds: { ...NOTHING, entries: 1, timeouts: 1, resends: 2, flights: 3 },
    begin: ELECTED_OF_FOUR,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'half-replaced',
    about: 'two elections while only the new majority has the joint configuration',
    bounds: { ...NOTHING, timeouts: 2, stepDowns: 1, drops: 3, flights: 3 },
    begin: HALF_REPLACED,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'replaced',
    about: 'two elections while only the new majority has the configuration after the joint one',
    bounds: { ...NOTHING, timeouts: 2, terms: 2, flights: 3 },
    begin: REPLACED,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'read',
    about: 'a read, an entry and another election, from an elected leader',
    bounds: { ...NOTHING, reads: 1, entries: 1, timeouts: 1, drops: 1, flights: 3 },
    begin: ELECTED,
    termsBegun: 1,
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'reads-repeated',
    about: 'two reads and an entry, with a repeated request and a duplicate',
    bounds: { ...NOTHING, reads: 2, entries: 1, resends: 1, duplicates: 1, flights: 3 },
    begin: ELECTED,
    termsBegun: 1,
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'read-learner',
    about: 'a read and another election, among three voters and a learner',
    bounds: { ...NOTHING, reads: 1, timeouts: 1, drops: 1, flights: 3 },
    begin: ELECTED_OF_FOUR,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'read-removal',
    about: 'a read while a member is removed, and another election',
    bounds: { ...NOTHING, reads: 1, entries: 1, timeouts: 1, flights: 3 },
    begin: ELECTED,
    termsBegun: 1,
    change: 'remove',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'read-joint',
    about: 'a read and an election while only the new majority has the joint configuration',
    bounds: { ...NOTHING, reads: 1, timeouts: 1, drops: 1, flights: 3 },
    begin: HALF_REPLACED,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
  {
    name: 'read-replaced',
    about: 'a read and an election while only the new majority has the last configuration',
    bounds: { ...NOTHING, reads: 1, timeouts: 1, drops: 1, flights: 3 },
    begin: REPLACED,
    termsBegun: 1,
    change: 'replace',
    statesMax: 3_000_000,
    whole: true,
  },
]
