/**
 * Resolves host names so that one hanging lookup does not block the others. Node runs two lookups
 * at a time for the whole process, and cannot cancel one. Without this:
 *
 * 1. A host is lost, and each lookup of its name takes 10 s to fail.
 * 2. Its peers dial it every few seconds, and each attempt adds a lookup to the queue.
 * 3. The lookup of a healthy peer, or one by the embedding application, waits behind them all.
 */
import dns from 'node:dns'
import { isIP } from 'node:net'
import { systemCode } from '../base/error-code.js'

/** A slower DNS lookup counts as late. This leaves half of a peer's connect timeout for TCP. */
export const LATE_MS = 1_000
/** The longest that a caller waits for a lookup. The lookup continues, and its result is cached. */
const WAIT_MS_MAX = 20_000
/**
 * The pause before a name whose lookup hung is looked up again. It exceeds the redial backoff, so
 * that other names get a turn.
 */
export const HUNG_NAME_PAUSE_MS = 3_000
/** The cache size. Beyond it, the least recently used name is evicted. */
const NAMES_MAX = 1_024

export interface ResolvedAddresses {
  readonly addresses: readonly string[]
  /** True if DNS does not respond, so these are the last known addresses. */
  readonly isStale: boolean
}

/** Called when lookups of a name start to fail or run late, and when they recover. */
export type DnsStatusListener = (host: string, isSilent: boolean) => void

interface Name {
  /** The last lookup's result. Null if there was none, or if the name does not exist. */
  addresses: readonly string[] | null
  isSilent: boolean
  /** When the last lookup ended, if it was late and failed. */
  hungAt: number | null
}

/** A lookup in flight. Its promises resolve with null on success, otherwise with the error. */
interface Lookup {
  /** True if this lookup is late, or the previous one hung. */
  mayHang: boolean
  readonly untilLate: Promise<unknown>
  readonly untilGivenUp: Promise<unknown>
}

export class Resolver {
  readonly #ask: (host: string) => Promise<readonly string[]>
  readonly #names = new Map<string, Name>()
  readonly #running = new Map<string, Lookup>()
  readonly #listeners = new Set<DnsStatusListener>()

  constructor(ask: (host: string) => Promise<readonly string[]>) {
    this.#ask = ask
  }

  /**
   * Resolves a host name. Queries DNS each time, since an address may change, but falls back to the
   * last result if DNS is slow. Rejects with an error of `dns.lookup`.
   */
  async find(host: string): Promise<ResolvedAddresses> {
    const name = this.#nameOf(host)
    const lookup = this.#running.get(host) ?? this.#lookUp(host, name)
    const ended = name.addresses === null ? lookup?.untilGivenUp : lookup?.untilLate
    const error = await (ended ?? noAnswer(host))
    if (name.addresses === null) throw error
    return { addresses: name.addresses, isStale: error !== null }
  }

  /** Subscribes to DNS failures and recoveries. Returns a function that unsubscribes. */
  follow(listener: DnsStatusListener): () => void {
    this.#listeners.add(listener)
    for (const [host, { isSilent }] of this.#names) if (isSilent) listener(host, true)
    return () => this.#listeners.delete(listener)
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? { addresses: null, isSilent: false, hungAt: null }
    this.#names.delete(host)
    this.#names.set(host, name)
    if (this.#names.size <= NAMES_MAX) return name
    const idle = [...this.#names.keys()].find((one) => !this.#running.has(one))
    if (idle !== undefined && idle !== host) this.#names.delete(idle)
    return name
  }

  /**
   * Starts a lookup. Returns null if the name's last lookup hung and it must wait: such names take
   * turns, so that they cannot fill Node's thread pool.
   */
  #lookUp(host: string, name: Name): Lookup | null {
    if (name.hungAt !== null) {
      const isTaken = [...this.#running.values()].some(({ mayHang }) => mayHang)
      if (isTaken || performance.now() < name.hungAt + HUNG_NAME_PAUSE_MS) return null
    }
    let isLate = false
    const ended = this.#ask(host).then(
      (addresses) => {
        this.#running.delete(host)
        name.addresses = addresses
        name.hungAt = null
        this.#setSilent(host, name, isLate)
        return null
      },
      (error: unknown) => {
        this.#running.delete(host)
        // Trust ENOTFOUND only if it came quickly. Some systems also report a DNS timeout that way.
        const isGone = systemCode(error) === 'ENOTFOUND' && !isLate
        if (isGone) name.addresses = null
        name.hungAt = isLate ? performance.now() : null
        this.#setSilent(host, name, !isGone)
        return error
      },
    )
    const lookup: Lookup = {
      mayHang: name.hungAt !== null,
      untilLate: within(LATE_MS, ended, () => {
        isLate = lookup.mayHang = true
        this.#setSilent(host, name, true)
        return noAnswer(host)
      }),
      untilGivenUp: within(WAIT_MS_MAX, ended, () => noAnswer(host)),
    }
    this.#running.set(host, lookup)
    return lookup
  }

  #setSilent(host: string, name: Name, isSilent: boolean): void {
    if (name.isSilent === isSilent) return
    name.isSilent = isSilent
    for (const listener of this.#listeners) listener(host, isSilent)
  }
}

/** Resolves with the result of `ended`, or after `ms` with the result of `otherwise`. */
function within(ms: number, ended: Promise<unknown>, otherwise: () => unknown): Promise<unknown> {
  return new Promise((resolve) => {
    let hasEnded = false
    // `setImmediate` lets a result that arrived during a process pause be handled first.
    const timer = setTimeout(() => setImmediate(() => hasEnded || resolve(otherwise())), ms).unref()
    void ended.then((result) => {
      hasEnded = true
      clearTimeout(timer)
      resolve(result)
    })
  })
}

function noAnswer(host: string): Error {
  return Object.assign(new Error(`DNS does not answer for ${host}`), { code: 'EAI_AGAIN' })
}

/** Resolves like `net.connect`. An IP address gets a reverse lookup, which uses the same pool. */
function askSystem(host: string): Promise<readonly string[]> {
  const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG
  return new Promise((resolve, reject) => {
    if (isIP(host) !== 0)
      dns.lookupService(host, 0, (error, name) => (error ? reject(error) : resolve([name])))
    else
      dns.lookup(host, { all: true, hints }, (error, all) =>
        error ? reject(error) : resolve(all.map(({ address }) => address)),
      )
  })
}

/** One resolver per process, like the thread pool that it protects. */
export const SYSTEM_RESOLVER: Resolver = new Resolver(askSystem)
