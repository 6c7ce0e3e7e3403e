/** A streaming call on the server: receives and sends messages, and ends with a status. */
import { ByteBudget } from './byte-budget.js'
import { Call, type CallOrigin } from './call.js'
import type { RawStream } from './grpc-stream.js'
import { Errors } from './http2/errors.js'
import { type OutgoingMessage, writeMessages } from './message-writer.js'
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
  #onWritten: (() => void) | null = null
  #isPaused = false
  #isHanding = false
  /** True while received messages wait for the scheduler to run this client. */
  #waits = false
  /** Whether the client has half-closed the stream. */
  #isAllHere = false

  /** `firstBytesMax` limits the size of each message until the handler calls `admit`. */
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
   * Lifts the message size limit for an authenticated caller. A stream of which each caller has
   * only one also stops using the shared receive budget. Otherwise:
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

  /** Sets the callback for errors that the server detects, e.g. a timeout or a bad message. */
  onProblem(callback: (error: RpcError) => void): void {
    this.#onProblem = callback
  }

  /** Sets the callback for the stream's close. Its error applies if the handler still runs. */
  onOver(callback: (error: RpcError) => void): void {
    this.#onOver = callback
  }

  write(messages: readonly OutgoingMessage[], written: () => void): void {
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
    // Stop the stall timeout: while the handler has paused, we are not waiting for the client.
    this.awaitsRest(false)
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    process.nextTick(() => this.#goOn())
  }

  /** Ends the call with OK, after all messages were sent. */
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

  /** Delivers complete messages to the handler, unless the stream is paused. */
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

  /** Reset with INTERNAL, because etcd's clients resume a watch only after that or UNAVAILABLE. */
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
