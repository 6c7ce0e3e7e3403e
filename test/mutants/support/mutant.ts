/**
 * `raft-etcd`: Raft with etcd's machine instead of the simulator's own. `-members`: the members, or the keys of
 * PBFT replicas, change in every seed.
 */
type World = 'raft' | 'pbft' | 'raft-etcd' | 'raft-members' | 'pbft-members'

/** `-small`: with small limits, as `quorate sim --small-limits` draws them. */
export type SimProtocolName =
  | World
  | `${World}-small`
  /** Whole nodes with their clients, as `quorate sim --whole-nodes` runs them. */
  | 'raft-nodes'

export interface NamedTest {
  /** A path below test/unit. */
  readonly file: string
  /** A part of the test's title that no other title in the file contains. */
  readonly test: string
}

/** A bug that is planted to check that the simulator catches it. Nothing in `src` depends on it. */
export interface Mutant {
  /** The protocol that the simulator runs. Default: Raft. */
  readonly protocol?: SimProtocolName
  /** A path below `src`. */
  readonly file: string
  /** Text that occurs exactly once in the file. */
  readonly find: string
  readonly replace: string
  /** The broken rule and what goes wrong, in one sentence, with the systems in which it happened. */
  readonly why: string
  /** A test that passes without the bug and fails with it. The tests of attacks are in attacks.ts. */
  readonly killer?: NamedTest
}

/** The bugs of one subject, by name. */
export type Bugs = Readonly<Record<string, Mutant>>

/** By name, for the bugs that a seed catches: `seed`, `caughtBy` and `needsFaults` of Named. */
export type Seeds = Readonly<Record<string, readonly [number, string, boolean]>>

export interface Named extends Mutant {
  readonly name: string
  /** The first seed, counted from 1, in which a check reported the bug. Null: no seed did. */
  readonly seed: number | null
  /** The check that reported it. */
  readonly caughtBy: string | null
  /** True if the mutant passes 20 seeds without faults. */
  readonly needsFaults: boolean
}

export function occurrences(text: string, part: string): number {
  return text.split(part).length - 1
}

export function mutated(text: string, mutant: Named): string {
  const count = occurrences(text, mutant.find)
  if (count !== 1)
    throw new Error(`${mutant.name}: \`find\` matches ${count} times in src/${mutant.file}`)
  const at = text.indexOf(mutant.find)
  return text.slice(0, at) + mutant.replace + text.slice(at + mutant.find.length)
}
