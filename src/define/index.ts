/** State machines from typed commands and maps. This entry point loads no server code. */
export type {
  CommandContext,
  DefinedMachine,
  ForwardRange,
  Frozen,
  KeyRange,
  MachineCallOptions,
  MachineClient,
  MachineDefinition,
  MachineInstance,
  MachineTarget,
  MapDeclaration,
  ReadonlyStateMap,
  StateMap,
} from './api.js'
export { defineMachine, stateMap } from './define-machine.js'
export { MachineError } from './errors.js'
