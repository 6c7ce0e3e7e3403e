/**
 * The simulator: the production code with a simulated disk, network and clock. It also runs in a
 * browser.
 */

export type { Application } from './application.js'
export type { Recorded } from './checkers/history.js'
export type { Diagram, Happening } from './diagram/diagram.js'
export { diagramHtml } from './diagram/html.js'
export { diagramMermaid } from './diagram/mermaid.js'
export { DiagramOfTrace } from './diagram/of-trace.js'
export { diagramText } from './diagram/text.js'
export { type EtcdSimOptions, etcdApplication } from './etcd/load.js'
export {
  behaviourOf,
  /** @deprecated Use `behaviourOf`. */
  behaviourOf as liarKindOf,
  FAULT_GROUPS,
  FAULT_KINDS,
  type FaultGroup,
  type FaultKind,
} from './faults.js'
export { withSmallLimits } from './limits.js'
export type { ExecutedStrike, Strike } from './nemesis/strike.js'
export {
  /** @deprecated It exposes the inner state of a core. Use `simProtocols.pbft`. */
  pbftSim,
} from './pbft.js'
export type {
  /** @deprecated It exposes the inner state of a core. Use `Simulated`. */
  SimProtocol,
} from './protocol.js'
export {
  isSimProtocol,
  type SimProtocolName,
  type Simulated,
  simProtocols,
} from './protocols.js'
export {
  /** @deprecated It exposes the inner state of a core. Use `simProtocols.raft`. */
  raftSim,
} from './raft.js'
export {
  FAULTY_MS,
  HEAL_MS,
  type RunOptions,
  type SeedFailure,
  /** @deprecated It exposes the inner state of a core. Use `RunOptions`. */
  type SeedOptions,
  type SeedReport,
} from './run/options.js'
export {
  /** @deprecated It takes a `SimProtocol`. Use `simulate` or `simProtocols[name].runSeed`. */
  runSeed,
} from './run/run.js'
export {
  type Attempt,
  /** @deprecated It takes a `SimProtocol`. Use `simProtocols[name].attempt`. */
  attempt,
  eventsOf,
} from './shrink/attempt.js'
export { parseRecipe, printRecipe, type Recipe, RecipeError, wholeRun } from './shrink/recipe.js'
export { type Progress, type Shrunk, shrink } from './shrink/shrink.js'
export type {
  Checks,
  Draw,
  SimulatedFailure,
  SimulatedOperation,
  SimulateOptions,
  SimulateReport,
} from './simulate/options.js'
export { simulate } from './simulate/simulate.js'
export { drawSwarm, type SwarmOptions, withMemberChanges } from './swarm.js'
