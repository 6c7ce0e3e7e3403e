/** Receives a node's log messages. A pino logger can be passed. */
export interface Log {
  /** Receives normal events, such as a new leader. `fields` has the details. */
  info(fields: object, message: string): void
  /** Receives problems that the node survives, such as a slow disk. */
  warn(fields: object, message: string): void
  /** Receives failures, such as the one that stops the node. */
  error(fields: object, message: string): void
}

export const SILENT: Log = { info() {}, warn() {}, error() {} }

/** The key of a state machine's logger. Registered, as the package may be loaded twice. */
export const MACHINE_LOG: unique symbol = Symbol.for('quorate.machine.log')

/** A state machine that logs the errors it catches. `createNode` sets the property to its own log. */
export interface LoggingMachine {
  [MACHINE_LOG]: Log | undefined
}
