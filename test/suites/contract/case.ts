/** The interface of a promise that has too many combinations to run them all. */
import type { RandomState } from '../../../src/base/random.js'
import type { ProtocolName } from '../../../src/consensus/protocols.js'
import type { Scene, Way } from './scene.js'

export interface Case {
  /** Unique within its cell. */
  readonly name: string
  /** Resolves with one sentence for each violation. It draws its details from `random`. */
  run(scene: Scene, random: RandomState): Promise<readonly string[]>
}

export interface Place {
  readonly way: Way
  readonly protocol: ProtocolName
  readonly isSimulated: boolean
}

/** Returns the groups of cases for a cell on one kind of site. A run draws one case from each. */
export type SeededPromise = (place: Place) => readonly (readonly Case[])[]
