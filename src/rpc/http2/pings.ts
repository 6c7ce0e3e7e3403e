/** PING (RFC 9113, 6.7): sends them, and answers those of the other side, perhaps a little later. */
import type { PassingMap } from '../../base/passing-map.js'
import { connectionFrame, Flag, FrameType } from './frames.js'
import type { Stream } from './stream.js'

/**
 * gRPC's library for Go sends this PING after most answers, to measure how much data fits into the
 * line. Its keepalive probes have another payload.
 */
const MEASUREMENT: Buffer = Buffer.from([2, 4, 16, 16, 9, 14, 7, 7])
const MEASURED: Buffer = connectionFrame(FrameType.PING, Flag.ACK, MEASUREMENT)
/**
 * It averages the times of the first ones, so a late answer would count for long. Of the later ones
 * only the last two or three matter. Until more data than this was sent, none of them does.
 */
const FIRST_MEASUREMENTS = 10
const MEASURED_BYTES_MIN = 8 * 1024

export class Pings {
  readonly #control: (frame: Buffer) => void
  readonly #onHeld: (() => void) | undefined
  readonly #sent: { readonly payload: Buffer; readonly onAnswer: () => void }[] = []
  /** Whether the answer to a measurement leaves with the next output. */
  #isHeld = false
  /** `onHeld` was not called for it yet. */
  #isNew = false
  #measurements = 0

  /** `control` sends a frame. `onHeld`: see ConnectionOptions. */
  constructor(control: (frame: Buffer) => void, onHeld: (() => void) | undefined) {
    this.#control = control
    this.#onHeld = onHeld
  }

  /** `onAnswer` is called when the other side has returned the same 8 bytes. */
  send(payload: Buffer, onAnswer: () => void): void {
    this.#sent.push({ payload, onAnswer })
    this.#control(connectionFrame(FrameType.PING, 0, payload))
  }

  /** `at`: where its payload begins. */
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

  /** Sends the answer that waits for other output, if there is one. */
  release(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#control(MEASURED)
  }

  /**
   * Called when everything that has arrived was read, since a request usually follows the PING. Its
   * answer waits only for a response that is due. While data is being sent, the client needs it at
   * once: it widens its window by what arrives until then. `dataBytes`: sent on this connection.
   */
  settle(streams: PassingMap<Stream>, dataBytes: number): void {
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
