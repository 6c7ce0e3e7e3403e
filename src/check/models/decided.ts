import type { Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { encodeValue } from '../value.js'
import { stepModel } from './steps.js'

/**
 * Creates a model that decides without a search, because `contradictionIn` finds something in each
 * history that is not linearizable.
 */
export function decidedModel(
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
