/**
 * Distinguishes a lost machine from a paused process (PROTOCOL 14). A probe opens TCP connections
 * to the address of a peer's open stream, and closes them without a byte. The peer's kernel accepts
 * them even while the process is blocked. The peer does not log or count a connection that sends
 * nothing.
 */
import { systemCode } from '../../base/error-code.js'
import type { ProbeTimes } from '../../replica/surroundings.js'
import type { ByteStream, ConnectedAddress } from '../byte-stream.js'
import type { CommunicatorContext } from './host.js'

/** A probe runs for this many steps, each at least one round trip long. */
const STEPS = 4
/**
 * The number of steps that open a new connection. One is not enough, because the kernel resends a
 * lost SYN only after 1 s.
 */
const ATTEMPTS = 3
/** Probes use the minimum round trip of this period, as longer samples include process delays. */
const ROUND_TRIPS_MS = 12_000
/** The maximum number of round-trip samples. Dropping the oldest can only lengthen a probe. */
const ROUND_TRIPS_MAX = 8
/**
 * The errors that suggest a lost machine. Any other proves it alive (ECONNREFUSED) or is local
 * (EMFILE).
 */
const NO_ROUTE = /^E(HOSTUNREACH|HOSTDOWN|NETUNREACH|NETDOWN|TIMEDOUT)$/

interface Probe {
  readonly stepMs: number
  readonly pauseMs: number
  readonly attempts: ByteStream[]
  /** Whether the peer has sent a byte since the probe began. */
  readonly isHeard: () => boolean
  readonly onLost: () => void
}

export class MachineProbe {
  readonly #host: Pick<CommunicatorContext, 'dial' | 'counters'>
  readonly #authority: string
  /** Recent round-trip samples, oldest first. Each is shorter than all later ones. */
  #roundTrips: { readonly ms: number; readonly at: number }[] = []
  #running: Probe | null = null
  /** When the next probe may begin (monotonic ms). */
  #nextAt = 0

  constructor(
    host: Pick<CommunicatorContext, 'dial' | 'counters'>,
    { authority, connectMs }: ConnectedAddress,
  ) {
    this.#host = host
    this.#authority = authority
    this.measured(connectMs)
  }

  measured(roundTripMs: number): void {
    const now = performance.now()
    const kept = this.#roundTrips.filter(
      ({ ms, at }) => ms < roundTripMs && now - at < ROUND_TRIPS_MS,
    )
    this.#roundTrips = [...kept, { ms: roundTripMs, at: now }].slice(-ROUND_TRIPS_MAX)
  }

  /**
   * Starts a probe, unless one is running or has just ended. `heard` returns the number of bytes
   * received from the peer. `onLost` is called if the machine does not respond.
   */
  probe({ waitMsMin, pauseMs }: ProbeTimes, heard: () => number, onLost: () => void): void {
    if (this.#running !== null || performance.now() < this.#nextAt) return
    this.#host.counters.probes++
    const stepMs = Math.max(waitMsMin / STEPS, this.#roundTrips[0]?.ms ?? 0)
    const before = heard()
    this.#running = { stepMs, pauseMs, attempts: [], isHeard: () => heard() !== before, onLost }
    this.#step(this.#running, 0)
  }

  close(): void {
    if (this.#running !== null) this.#end(this.#running, 0)
  }

  #step(probe: Probe, step: number): void {
    // Any byte from the peer ends the probe, whose own responses a large message may be delaying.
    if (probe.isHeard()) return this.#end(probe, probe.pauseMs)
    if (step === STEPS) {
      this.#end(probe, probe.pauseMs)
      this.#host.counters.probesUnanswered++
      return probe.onLost()
    }
    if (step < ATTEMPTS) this.#attempt(probe)
    const since = performance.now()
    const next = (): void => {
      if (this.#running !== probe) return
      // Discard the probe if the timer fired late: this process, or its whole machine, was paused.
      if (performance.now() - since > 3 * probe.stepMs) this.#end(probe, 0)
      else this.#step(probe, step + 1)
    }
    // `setImmediate` lets a response that has already arrived be handled before the timeout.
    setTimeout(() => setImmediate(next), probe.stepMs).unref()
  }

  #attempt(probe: Probe): void {
    const since = performance.now()
    const socket = this.#host.dial({ authority: this.#authority, tls: null }, () => {
      this.measured(performance.now() - since)
      this.#end(probe, probe.pauseMs)
    })
    socket.holdProcess(false)
    socket.onClose((error) => {
      if (!NO_ROUTE.test(systemCode(error) ?? '')) this.#end(probe, probe.pauseMs)
    })
    probe.attempts.push(socket)
  }

  #end(probe: Probe, pauseMs: number): void {
    if (this.#running !== probe) return
    this.#running = null
    this.#nextAt = performance.now() + pauseMs
    for (const socket of probe.attempts) socket.destroy()
  }
}
