/** Records a client's requests and replies for `--trace`, by wrapping its connections. */
import { equalBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { SUBMIT_COMMAND, SUBMIT_COMMANDS } from '../../client/methods.js'
import type { NodeId, RequestId } from '../../consensus/ids.js'
import type { Part } from '../../diagnostics/trace/assemble.js'
import { BLANK_STEP } from '../../diagnostics/trace/filter.js'
import type { RecordedStep } from '../../gen/quorate/v1/incidents.js'
import type {
  SubmitCommandRequest,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Channel, ClientStream } from '../../rpc/types.js'

/** Steps kept per endpoint, so that a faulty replica cannot crowd out the others. */
const STEPS_MAX = 2_000

type Commands = ClientStream<SubmitCommandsResponse, SubmitCommandsRequest>

interface Observed extends RequestId {
  /** `step.peer` is an endpoint here, not a node id. */
  readonly step: RecordedStep
  /** The reply's content, if it came from a PBFT replica. */
  readonly answer: Uint8Array | undefined
}

export class ClientSteps {
  readonly #observed: Observed[] = []
  readonly #counts = new Map<string, number>()
  #acceptedMs: number | null = null

  get requests(): RequestId[] {
    return this.#observed.filter(({ step }) => step.kind === 'sent')
  }

  get endpoints(): string[] {
    return [...this.#counts.keys()]
  }

  /** Records that the client has returned its result. Later requests and replies are ignored. */
  accepted(): void {
    this.#acceptedMs = performance.now()
  }

  stepsOf(part: Part, idOf: (endpoint: string) => NodeId): RecordedStep[] {
    const own = this.#observed.filter(({ session }) => (session === 0) === (part === 'opening'))
    const steps = own.map(({ step }) => ({ ...step, peer: idOf(step.peer) }))
    const atMs = this.#acceptedMs
    if (part === 'opening' || atMs === null) return steps
    const sendersOf = (bytes: Uint8Array) =>
      own.flatMap(({ answer, step }) =>
        answer && equalBytes(answer, bytes) ? idOf(step.peer) : [],
      )
    const [quorum] = own
      .flatMap(({ answer }) => (answer === undefined ? [] : [[...new Set(sendersOf(answer))]]))
      .sort((a, b) => b.length - a.length)
    return quorum === undefined
      ? steps
      : [...steps, { ...BLANK_STEP, kind: 'accepted', atMs, quorum }]
  }

  /** Wraps a channel to record the commands that pass through it. */
  watch(channel: Channel): Channel {
    const { endpoint } = channel
    return {
      endpoint,
      get state() {
        return channel.state
      },
      get calls() {
        return channel.calls
      },
      get heardAt() {
        return channel.heardAt
      },
      connected: (timeoutMs) => channel.connected(timeoutMs),
      redial: () => channel.redial?.(),
      close: () => channel.close(),
      unary: (method, request, options) => {
        const id = method.path === SUBMIT_COMMAND.path && (request as SubmitCommandRequest).command
        if (!id) return channel.unary(method, request, options)
        this.#add(endpoint, id, { kind: 'sent', message: 'SubmitCommand' })
        const call = channel.unary(method, request, options)
        call.then(
          () => this.#add(endpoint, id, { kind: 'reply' }),
          (error: unknown) => {
            if (error instanceof RpcError && error.code === Code.CANCELLED) return
            this.#add(endpoint, id, { kind: 'reply', detail: messageOf(error) })
          },
        )
        return call
      },
      stream: (method, options) => {
        const stream = channel.stream(method, options)
        if (method.path === SUBMIT_COMMANDS.path) this.#watchStream(endpoint, stream as Commands)
        return stream
      },
    }
  }

  #watchStream(endpoint: string, stream: Commands): void {
    const [write, onMessage] = [stream.write.bind(stream), stream.onMessage.bind(stream)]
    stream.write = (message) => {
      for (const id of message.commands)
        this.#add(endpoint, id, { kind: 'sent', message: 'SubmitCommands' })
      return write(message)
    }
    stream.onMessage = (listener) =>
      onMessage((message, ...rest) => {
        for (const one of message.vouched.flatMap(({ answers }) => answers))
          this.#add(endpoint, one, { kind: 'reply' }, one.answer)
        for (const { outcome, ...id } of message.results) {
          if (outcome === undefined || outcome.$case === 'answer') continue
          const detail = outcome.$case === 'notLeader' ? 'not leader' : outcome.value.reason
          this.#add(endpoint, id, { kind: 'reply', detail })
        }
        listener(message, ...rest)
      })
  }

  #add(peer: string, id: RequestId, fields: Partial<RecordedStep>, answer?: Uint8Array): void {
    const { session, seq } = id
    const count = this.#counts.get(peer) ?? 0
    if (count >= STEPS_MAX || this.#acceptedMs !== null) return
    // Ignore replies to other clients with the same key, which a replica also sends on this stream.
    const isOwn = this.#observed.some((one) => one.session === session && one.seq === seq)
    if (fields.kind === 'reply' && !isOwn) return
    this.#counts.set(peer, count + 1)
    const step = { ...BLANK_STEP, ...fields, peer, atMs: performance.now() }
    this.#observed.push({ session, seq, step, answer })
  }
}
