/** A row of the catalogue of planted bugs. */
import type { ModeName } from '../../../src/self-test/modes.js'

interface Edit {
  /** Text that occurs exactly once in the file. */
  readonly find: string
  readonly replace: string
}

export interface NamedTest {
  /** A path below test/unit. */
  readonly file: string
  /** A part of the test's title. */
  readonly title: string
}

/** Each of these has to catch the bug. */
export interface CaughtBy {
  /** The mode in which the simulator's seeds are searched. */
  readonly mode?: ModeName
  /** The search usually needs dozens of seeds or more, so it may miss. Such a bug needs a `test`. */
  readonly rare?: true
  /** A test that passes without the bug and fails with it. */
  readonly test?: NamedTest
  /** A small world of `quorate explore`. */
  readonly world?: `${'raft' | 'pbft'}/${string}`
  /** Twins can send different messages to both halves, or one message twice. They cannot forge proofs. */
  readonly twins?: true
}

export interface Mutant extends Edit {
  /** A path below `src`. */
  readonly file: string
  /** Further edits of the same file, for a rule that is enforced in several places. */
  readonly also?: readonly Edit[]
  /** The broken rule and what goes wrong, in one sentence, with the systems in which it happened. */
  readonly why: string
  readonly caughtBy: CaughtBy
  /** The defence that the bug removes. No numbers: a rule of the protocol that no attack is named after. */
  readonly attack?: { readonly numbers: readonly number[]; readonly defence: string }
}

/** The bugs of one subject, by name. */
export type Bugs = Readonly<Record<string, Mutant>>

export interface Named extends Mutant {
  readonly name: string
}

/** The result of one way to catch a bug. */
export interface Verdict {
  readonly passed: boolean
  readonly line: string
}

/** Returns the source with the bug. Throws unless each edit matches exactly one place. */
export function mutated(source: string, mutant: Named): string {
  return [mutant, ...(mutant.also ?? [])].reduce((text, { find, replace }) => {
    const parts = text.split(find)
    if (parts.length === 2) return parts.join(replace)
    throw new Error(
      `${mutant.name}: \`find\` matches ${parts.length - 1} times in src/${mutant.file}`,
    )
  }, source)
}
