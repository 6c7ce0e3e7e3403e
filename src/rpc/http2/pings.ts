/** Sends PING frames (RFC 9113, 6.7), and acknowledges the peer's, sometimes with a delay. */
import type { ShortLivedMap } from '../../base/short-lived-map.js'
import { connectionFrame, Flag, FrameType } from './frames.js'
import type { Stream } from './stream.js'

/**
 * The payload of grpc-go's BDP ping, which it sends after most responses to estimate the
 * bandwidth-delay product. Its keepalive pings have another payload.
 */
const MEASUREMENT: Buffer = Buffer.from([2, 4, 16, 16, 9, 14, 7, 7])
const MEASURED: Buffer = connectionFrame(FrameType.PING, Flag.ACK, MEASUREMENT)
/**
 * The number of initial BDP pings whose ACK is not deferred, once more than MEASURED_BYTES_MIN were
 * sent. grpc-go averages its first samples, so one late ACK would skew its estimate for a long
 * time. Later, only the last two or three samples matter.
 */
const FIRST_MEASUREMENTS = 10
const MEASURED_BYTES_MIN = 8 * 1024

export class Pings {
  readonly #control: (frame: Buffer) => void
  readonly #onHeld: (() => void) | undefined
  readonly #sent: { readonly payload: Buffer; readonly onAnswer: () => void }[] = []
  /** Whether the ACK of a grpc-go bandwidth (BDP) ping is deferred to the next output. */
  #isHeld = false
  /** Whether `onHeld` has yet to be called for the deferred ACK. */
  #isNew = false
  #measurements = 0

  /** `control` sends a frame. `onHeld` is called when an ACK is deferred; without it, none is. */
  constructor(control: (frame: Buffer) => void, onHeld: (() => void) | undefined) {
    this.#control = control
    this.#onHeld = onHeld
  }

  /** Sends a PING. `onAnswer` is called when the peer has acknowledged the same 8 bytes. */
  send(payload: Buffer, onAnswer: () => void): void {
    this.#sent.push({ payload, onAnswer })
    this.#control(connectionFrame(FrameType.PING, 0, payload))
  }

  /** Handles a PING frame whose payload starts at `at`. */
  receive(bytes: Buffer, at: number, flags: number): void {
    const isAnswer = (flags & Flag.ACK) !== 0
    if (isAnswer || this.#onHeld === undefined || !isMeasurement(bytes, at)) {
      const payload = bytes.subarray(at, at + MEASUREMENT.length)
      if (isAnswer) return this.#onAnswer(payload)
      return this.#control(connectionFrame(FrameType.PING, Flag.ACK, payload))
    }
    this.#measurements++
    this.release()
    this.#isHeld = true
    this.#isNew = true
  }

  release(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#control(MEASURED)
  }

  /**
   * Decides whether to keep deferring a ping's ACK. It is called once all input is read, since a
   * request usually follows the ping. The ACK waits only if a response is due. While data is being
   * sent, the client needs the ACK at once to size its window. `dataBytes` is the total DATA sent
   * on this connection.
   */
  settle(streams: ShortLivedMap<Stream>, dataBytes: number): void {
    if (!this.#isHeld) return
    if (this.#measurements <= FIRST_MEASUREMENTS && dataBytes > MEASURED_BYTES_MIN)
      return this.release()
    if (streams.some(hasUnsent) || !streams.some(isDue)) return this.release()
    if (this.#isNew) this.#onHeld?.()
    this.#isNew = false
  }

  #onAnswer(payload: Buffer): void {
    const index = this.#sent.findIndex((ping) => ping.payload.equals(payload))
    const [ping] = index < 0 ? [] : this.#sent.splice(index, 1)
    ping?.onAnswer()
  }
}

const hasUnsent = (stream: Stream): boolean => stream.hasUnsent
const isDue = (stream: Stream): boolean => stream.isRemoteDone && !stream.isLocalDone

function isMeasurement(bytes: Buffer, at: number): boolean {
  for (let i = 0; i < MEASUREMENT.length; i++) if (bytes[at + i] !== MEASUREMENT[i]) return false
  return true
}
