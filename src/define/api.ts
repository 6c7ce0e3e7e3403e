/** The types that an application sees. */
import type { StateMachine } from '../machine/state-machine.js'
import type { SimulatedOperation } from '../sim/simulate/options.js'
import type { Schema } from '../tables/api/api.js'

/** `T`, read-only at every depth. */
export type Frozen<T> = T extends Date | string | number | boolean | null | undefined
  ? T
  : // A mapped array is resolved eagerly, which never ends for a recursive type.
    T extends readonly (infer Element)[]
    ? Element[] extends T
      ? readonly Frozen<Element>[]
      : { readonly [K in keyof T]: Frozen<T[K]> }
    : unknown extends T
      ? T
      : { readonly [K in keyof T]: Frozen<T[K]> }

/** Undoes `Frozen`, because a caller gets its own copy of a result. */
type Mutable<T> = T extends Date | string | number | boolean
  ? T
  : T extends readonly (infer Element)[]
    ? Element[] extends T
      ? Mutable<Element>[]
      : { -readonly [K in keyof T]: Mutable<T[K]> }
    : T extends object
      ? { -readonly [K in keyof T]: Mutable<T[K]> }
      : T

/** Selects keys of a map. */
export interface KeyRange {
  /** Only keys that begin with this string. */
  readonly prefix?: string | undefined
  /** Only this key and those after it. */
  readonly start?: string | undefined
  /** The maximum number of keys. Default: no limit. */
  readonly limit?: number | undefined
  /**
   * Selects in descending order, with `start` as the highest key. A command, `advance` and
   * `nextDeadline` cannot use it. Default: false.
   */
  readonly reverse?: boolean | undefined
}

/** Selects keys of a map in a command, `advance` or `nextDeadline`. */
export interface ForwardRange extends KeyRange {
  /** Not available. Store the keys in the order in which you need them. */
  readonly reverse?: never
}

/** A map of the state, as a query sees it. Keys are strings, ordered as by `<`. */
export interface ReadonlyStateMap<Value, Range extends KeyRange = KeyRange>
  extends Iterable<[string, Frozen<Value>]> {
  /** The number of keys. */
  readonly size: number
  /** Returns a frozen copy of the value. To change the stored value, call `set`. */
  get(key: string): Frozen<Value> | undefined
  /** Returns whether the key exists. */
  has(key: string): boolean
  /** Returns the keys in order. */
  keys(range?: Range): string[]
  /** Returns the values in key order. */
  values(range?: Range): Frozen<Value>[]
  /** Returns the keys with their values, in key order. */
  entries(range?: Range): [string, Frozen<Value>][]
}

/** A map of the state, as a command sees it. */
export interface StateMap<Value> extends ReadonlyStateMap<Value, ForwardRange> {
  /** Stores a copy of the value, which may contain JSON and `Date`s, up to 1 MiB. */
  set(key: string, value: Frozen<Value>): void
  /** Removes the key, and returns whether it existed. */
  delete(key: string): boolean
}

/** What `stateMap` returns. */
export interface MapDeclaration<Value> {
  /** Carries the type of the values. It does not exist at run time. */
  readonly '~value'?: Value
}

/** The position of a command in the log. It is the same on every member, and at every replay. */
export interface CommandContext {
  /** The index of the log entry. Several commands can share one. */
  readonly index: number
  /** The agreed time in ms, which never decreases. Use it for durations: over Raft it is not a date. */
  readonly time: number
  /** The version of the machine that the cluster has activated. */
  readonly version: number
  /** Over PBFT: the caller's public key in hex, as in the cluster file. */
  readonly principal: string | undefined
}

/** The maps, without their write methods. */
type Readable<Values, Range extends KeyRange = KeyRange> = {
  readonly [Name in keyof Values]: ReadonlyStateMap<Values[Name], Range>
}
/** The first parameter of a query. */
type QueryState<Values> = Readable<Values> & { readonly context: Pick<CommandContext, 'principal'> }
/** The first parameter of a command. */
type CommandState<Values> = { readonly [Name in keyof Values]: StateMap<Values[Name]> } & {
  readonly context: CommandContext
}

/** A command or query. */
// biome-ignore lint/suspicious/noExplicitAny: each function declares its own arguments
type Run<State> = (state: State, ...args: any[]) => unknown

/** A query with options. */
export interface QueryDefinition<State> {
  /** A Standard Schema for the array of arguments, such as `z.tuple([z.string()])`. `run` gets its output. */
  readonly args?: Schema<readonly unknown[]>
  /** The function itself. */
  readonly run: Run<State>
}

/** A command with options. */
export interface CommandDefinition<State> extends QueryDefinition<State> {
  /** The version that introduced the command, which is rejected until that version is active. Default 1. */
  readonly since?: number
}

/** The function of a command or query, with or without options. */
type RunOf<F> = F extends { readonly run: infer R } ? R : F
/** The parameters after the state. */
type ParametersOf<F> =
  RunOf<F> extends (state: never, ...args: infer Args) => unknown ? Args : never
/** What a command or query returns. */
type ResultOf<F> = RunOf<F> extends (...args: never) => infer Result ? Mutable<Result> : never
/** The input and output types of a function's `args` schema, if it has one. */
type TypesOf<F> = F extends {
  readonly args: { readonly '~standard': { readonly types?: infer T } }
}
  ? NonNullable<T>
  : unknown
/** What a caller passes: the schema's input, or else the function's parameters. */
type ArgsOf<F> =
  TypesOf<F> extends { readonly input: infer Input extends readonly unknown[] }
    ? Input
    : ParametersOf<F>
/** Rejects a schema whose output does not fit the parameters of `run`. */
type Matching<All> = {
  readonly [Name in keyof All]: TypesOf<All[Name]> extends { readonly output: infer Output }
    ? Output extends Readonly<[...ParametersOf<All[Name]>, ...unknown[]]> | ParametersOf<All[Name]>
      ? unknown
      : { readonly args: 'the output of this schema must match the parameters of run' }
    : unknown
}

/** The argument of `defineMachine`. All functions must be synchronous and deterministic. */
export interface MachineDefinition<Values, Commands, Queries> {
  /** Up to 64 letters, digits and `_@./-`. Data directories and peers reject a different name. */
  readonly name: string
  /** Increase it when you add a command, or change what one does or returns. Default 1. */
  readonly version?: number
  /** The maps that hold the whole state, each declared with `stateMap`. */
  readonly state: { readonly [Name in keyof Values]: MapDeclaration<Values[Name]> }
  /** Functions that change the state. Each gets the maps and `context`, and then its arguments. */
  readonly commands: Commands &
    Record<string, Run<CommandState<Values>> | CommandDefinition<CommandState<Values>>> &
    NoInfer<Matching<Commands>>
  /** Functions that read the state. */
  readonly queries?: Queries &
    Record<string, Run<QueryState<Values>> | QueryDefinition<QueryState<Values>>> &
    NoInfer<Matching<Queries>>
  /** Runs before the commands of every log entry. Use it to expire data. */
  readonly advance?: (state: CommandState<Values>) => void
  /** Returns the `context.time` at which `advance` must run even if no client writes. */
  readonly nextDeadline?: (state: Readable<Values, ForwardRange>) => number | null | undefined
}

/** The options for all calls of a `MachineClient`. */
export interface MachineCallOptions {
  /** The time limit for each call. Default: that of the node or `Client`. */
  readonly timeoutMs?: number
  /** For queries: `stale` reads one node's current state, and needs no leader. Default `linearizable`. */
  readonly consistency?: 'linearizable' | 'stale'
  /** Cancels the calls. Only a `Client` supports it. */
  readonly signal?: AbortSignal | undefined
}

/** An embedded node, or a `Client` of `quorate/client`. */
export interface MachineTarget {
  /** Executes a command once. */
  submit(command: Uint8Array, options: Omit<MachineCallOptions, 'consistency'>): Promise<Uint8Array>
  /** Reads from the state machine. */
  query(query: Uint8Array, options: MachineCallOptions): Promise<Uint8Array>
}

/** The commands and queries as asynchronous functions. They reject with a `MachineError`, or the target's error. */
export type MachineClient<Functions> = {
  readonly [Name in keyof Functions]: (
    ...args: ArgsOf<Functions[Name]>
  ) => Promise<ResultOf<Functions[Name]>>
}

/** The state machine of one node. */
export interface MachineInstance<Values> extends StateMachine {
  /**
   * This node's current maps, for the invariants of `simulate` and for local reads. They are empty
   * or outdated until the node has replayed its log.
   */
  readonly state: Readable<Values>
  /**
   * A live read of this node's state, which can be stale. It yields the result of `read` once the
   * node has replayed its log, and then each different result. A slow consumer skips to the latest
   * one. It ends when `signal` aborts or the node stops, and throws what `read` throws. `read` must
   * be synchronous, and return plain data.
   *
   *     const state = { counts: stateMap<number>() }
   *     const machine = defineMachine({ name: 'votes', state, commands: {} }).create()
   *     await createNode({ dataDir: '.data', machine })
   *     for await (const count of machine.watch(({ counts }) => counts.get('tea'))) console.log(count)
   */
  watch<Result>(
    read: (state: Readable<Values>) => Result,
    options?: { readonly signal?: AbortSignal | undefined },
  ): AsyncGenerator<Result, void>
}

/** What `defineMachine` returns. */
export interface DefinedMachine<Values, Functions> {
  /** Returns an empty state machine for `createNode` or `simulate`. Each start needs a new one. */
  create(): MachineInstance<Values>
  /**
   * Returns a typed client. It holds no resources, so create another for other options, such as
   * `{ consistency: 'stale' }`.
   */
  connect(target: MachineTarget, options?: MachineCallOptions): MachineClient<Functions>
  /** Returns a call for the workload of `simulate`. Its output is the result, or `{ error: message }`. */
  operation<Name extends keyof Functions & string>(
    name: Name,
    ...args: ArgsOf<Functions[Name]>
  ): SimulatedOperation
}
