/** The playground's event log, which describes each event and names the paper's rule for it. */
import type { Core, Effect, Input, Request } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import type { ProtocolChecker } from '../checkers/protocol.js'
import { decodeCommand, operationWords } from '../ledger.js'
import type { World } from '../world.js'
import type { LoggedEvent } from './scene.js'
import type { ProtocolView, RequestLabeller } from './view.js'

/** Size of the event log. When it is full, the older half is dropped. */
const HAPPENINGS_MAX = 20_000

export class EventLog {
  #all: LoggedEvent[] = []
  /** Number of log entries dropped so far. The remaining ones keep their numbers. */
  #forgotten = 0
  #news = 0
  readonly #world: () => World

  constructor(world: () => World) {
    this.#world = world
  }

  get count(): number {
    return this.#forgotten + this.#all.length
  }

  /** Number of log entries that are not marked as details. */
  get news(): number {
    return this.#news
  }

  /** Returns the log entries numbered from `begin` up to, but excluding, `end`. */
  between(begin: number, end: number): readonly LoggedEvent[] {
    return this.#all.slice(Math.max(0, begin - this.#forgotten), Math.max(0, end - this.#forgotten))
  }

  /** Number of log entries before this simulator event that are not marked as details. */
  newsBefore(event: number): number {
    const later = this.#all.filter((one) => !one.isDetail && one.event >= event)
    return this.#news - later.length
  }

  add(happening: Omit<LoggedEvent, 'event' | 'atMs' | 'isDetail'> & { isDetail?: boolean }): void {
    const { now, events } = this.#world()
    this.#all.push({ event: events, atMs: now, isDetail: false, ...happening })
    if (happening.isDetail !== true) this.#news++
    if (this.#all.length < HAPPENINGS_MAX) return
    this.#forgotten += HAPPENINGS_MAX / 2
    this.#all = this.#all.slice(HAPPENINGS_MAX / 2)
  }

  /** Logs a trace line about a start, crash, client operation or fault. */
  line(line: string): void {
    const text = line.replace(/^ *[0-9.]+ /, '')
    const [, node, what = ''] = /^(\S+): (starts|dies.*|refuses.*)$/s.exec(text) ?? []
    if (node !== undefined) this.add({ kind: 'life', node, text: what, rule: null })
    else if (text.startsWith('client: '))
      this.add({ kind: 'client', node: null, text: clientWords(text), rule: null })
    else this.add({ kind: 'fault', node: null, text: text.replace(/^nemesis: /, ''), rule: null })
  }
}

/**
 * Rewords a trace line like `client: {"type":"Write","key":1,"value":7} ok`. The lines of other
 * state machines have another form and are returned unchanged.
 */
function clientWords(text: string): string {
  const [, operation, end = ''] = /^client: (\{"type":"\w+","key":\d.*\}) (.*)$/.exec(text) ?? []
  if (operation === undefined) return text
  const what = operationWords(JSON.parse(operation))
  return end === 'ok' ? `${what}: the client has its answer` : `${what}: ${end}`
}

/** Describes a request to the simulator's own state machine. */
export const nameOfRequest: RequestLabeller = ({ command }: Request) => {
  if (command.length === 0) return 'new session'
  const decoded = decodeCommand(command)
  return decoded === null ? 'command' : operationWords(decoded)
}

/** Logs a node's steps for the playground, and passes them on to the protocol's checker, if any. */
export class Recorder<M extends { readonly type: string }, R, C extends Core<M, R>>
  implements Required<ProtocolChecker<C, M, R>>
{
  readonly #checker: ProtocolChecker<C, M, R> | null
  readonly #view: ProtocolView<M, R, C>
  readonly #happenings: EventLog

  constructor(
    checker: ProtocolChecker<C, M, R> | null,
    view: ProtocolView<M, R, C>,
    happenings: EventLog,
  ) {
    this.#checker = checker
    this.#view = view
    this.#happenings = happenings
  }

  get marks(): ReadonlyMap<string, number> {
    return this.#checker?.marks ?? new Map()
  }

  replaced(id: NodeId, since?: number): void {
    this.#checker?.replaced?.(id, since)
  }

  started(id: NodeId, core: C, records: readonly R[]): void {
    this.#checker?.started(id, core, records)
  }

  stepped(id: NodeId, core: C, input: Input<M>, effects: readonly Effect<M, R>[]): void {
    if (input.type === 'Receive') {
      const { label, weight } = this.#view.message(input.message, nameOfRequest)
      if (weight !== 'routine')
        this.#happenings.add({
          ...{ kind: 'message', node: id, rule: null, isDetail: weight === 'detail' },
          text: `receives from ${input.from}: ${label}`,
        })
    }
    for (const effect of effects)
      if (effect.type === 'Note')
        this.#happenings.add({ kind: 'rule', node: id, ...this.#view.note(effect.note) })
    // Check last, so that a step which violates an invariant is logged before the checker throws.
    this.#checker?.stepped(id, core, input, effects)
  }

  synced(id: NodeId, batch: number): void {
    this.#checker?.synced(id, batch)
  }

  released(id: NodeId, through: Index): void {
    this.#checker?.released?.(id, through)
  }

  sent(from: NodeId, to: NodeId, message: M): void {
    this.#checker?.sent(from, to, message)
  }
}
