import type { Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { encodeValue } from '../value.js'
import { stepModel } from './steps.js'

/**
 * Creates a model that needs no search. `contradictionIn` must find a contradiction in every
 * history that is not linearizable.
 */
export function modelWithoutSearch(
  name: string,
  contradictionIn: (operations: readonly Operation[]) => Contradiction | null,
): Model {
  const nothing = stepModel({ initial: null, step: (state) => ({ state, output: null }) })
  return {
    name,
    partitionOf: ({ key }) => encodeValue(key),
    contradictionIn,
    arrange: () => nothing.arrange([]),
  }
}
