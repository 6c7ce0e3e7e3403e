/** A streaming call on the server: receives and sends messages, and ends with a status. */
import { ByteBudget } from './byte-budget.js'
import { Call, type CallOrigin } from './call.js'
import type { RawStream } from './grpc-stream.js'
import { Errors } from './http2/errors.js'
import { type Outgoing, writeMessages } from './message-writer.js'
import type { OpenCalls } from './open-calls.js'
import { Code, callerDisconnected, RpcError } from './status.js'

export class StreamCall extends Call implements RawStream {
  readonly #bytesMax: number
  readonly #isOnePerCaller: boolean
  protected readonly isEndless: boolean
  #onData: (message: Buffer) => void = () => {}
  #onEnd: () => void = () => {}
  #onProblem: (error: RpcError) => void = () => {}
  #onOver: (error: RpcError) => void = () => {}
  /** Called when the current message was sent. */
  #onWritten: (() => void) | null = null
  #isPaused = false
  #isHanding = false
  /** More messages have arrived, and the call waits for its turn. */
  #waits = false
  /** The client has sent everything. */
  #isAllHere = false

  /** `firstBytesMax`: maximum size of a message before `admit`. */
  constructor(
    origin: CallOrigin,
    open: OpenCalls,
    options: {
      readonly firstBytesMax: number
      readonly isOnePerCaller: boolean
      readonly isEndless: boolean
    },
  ) {
    super(origin, open)
    this.#bytesMax = this.reader.bytesMax
    this.reader.bytesMax = Math.min(this.#bytesMax, options.firstBytesMax)
    this.#isOnePerCaller = options.isOnePerCaller
    this.isEndless = options.isEndless
    this.awaitsRest(false)
  }

  /**
   * Lifts the size limit. A one-per-caller stream also leaves the shared budget. Otherwise:
   * 1. A faulty replica begins messages that use up the budget, and never completes them.
   * 2. Each message of a correct replica that arrives in pieces fails its stream.
   */
  admit(): void {
    this.reader.bytesMax = this.#bytesMax
    if (!this.#isOnePerCaller) return
    this.reader.isKnown = true
    this.reader.setBudget(new ByteBudget(Number.POSITIVE_INFINITY, this.open.bounds.onReserved))
  }

  on(_: 'data', listener: (message: Buffer) => void): void {
    this.#onData = listener
  }

  once(_: 'end', listener: () => void): void {
    this.#onEnd = listener
  }

  /** Sets the callback for errors on this side. */
  onProblem(callback: (error: RpcError) => void): void {
    this.#onProblem = callback
  }

  /** Sets the callback for the end. Its error is for a handler that has not ended the call. */
  onOver(callback: (error: RpcError) => void): void {
    this.#onOver = callback
  }

  write(messages: readonly Outgoing[], written: () => void): void {
    if (this.isOver || this.stream.isClosed) {
      process.nextTick(written)
      return
    }
    this.#onWritten = written
    this.beginSending()
    writeMessages(this.stream, messages)
  }

  pause(): void {
    this.#isPaused = true
    this.stream.pause()
    // While the handler has paused, the server is not waiting for the client.
    this.awaitsRest(false)
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    process.nextTick(() => this.#goOn())
  }

  /** Ends with OK after everything was sent. */
  end(): void {
    this.finish()
    if (this.settle()) this.sendStatus(null)
  }

  abort(error: RpcError): void {
    this.finish()
    if (this.settle()) this.sendStatus(error)
  }

  protected override interrupt(error: RpcError): void {
    this.#onProblem(error)
  }

  /** Delivers complete messages, unless it is paused. */
  protected override read(): void {
    if (this.#isHanding || this.#waits) return
    this.#isHanding = true
    while (!this.#isPaused && !this.isOver && !this.reader.isEmpty) {
      if (this.open.scheduler.isOver) {
        this.#waitForTurn()
        break
      }
      const next = this.reader.next()
      if (next === null) break
      const message = next instanceof RpcError ? next : this.reader.unpack(next)
      if (message instanceof RpcError) {
        this.#onProblem(message)
        break
      }
      this.awaitsRest(false)
      this.#onData(message)
    }
    this.#isHanding = false
    this.awaitsRest(this.reader.isUnderWay && !this.#isPaused && !this.#waits)
    this.#endIfAllHere()
  }

  protected override readAll(): void {
    this.#isAllHere = true
    this.#endIfAllHere()
  }

  /** etcd's clients resume a watch only after INTERNAL and UNAVAILABLE. */
  protected override stalled(short: boolean): void {
    if (short || this.isOver) this.stream.reset(Errors.INTERNAL_ERROR)
  }

  protected override sent(): void {
    if (this.stream.data === null) this.#written()
  }

  protected override closed(): void {
    this.#written()
    const onOver = this.#onOver
    this.#onOver = () => {}
    onOver(callerDisconnected())
  }

  #written(): void {
    const onWritten = this.#onWritten
    this.#onWritten = null
    onWritten?.()
  }

  #goOn(): void {
    if (this.#isPaused || this.isOver) return
    this.read()
    if (!this.#isPaused && !this.#waits) this.stream.resume()
  }

  #waitForTurn(): void {
    this.#waits = true
    this.stream.pause()
    this.open.scheduler.runWhole(this.client, () => {
      this.#waits = false
      this.#goOn()
    })
  }

  #endIfAllHere(): void {
    if (!this.#isAllHere || this.#isPaused || !this.reader.isEmpty || this.isOver) return
    this.#isAllHere = false
    if (this.reader.isUnderWay)
      this.#onProblem(new RpcError(Code.INTERNAL, 'the last message is cut short'))
    else this.#onEnd()
  }
}
