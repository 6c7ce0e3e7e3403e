/** Loads the PBFT engine on first use, so that Raft clients do not load elliptic curve code. */
import type { Operation } from '../../consensus/client/state.js'
import { ClientError } from '../errors.js'
import type { Settings } from '../options.js'
import type { PbftEngine, PbftSetup } from './engine.js'

export class LazyPbftEngine {
  readonly nodes: readonly string[]
  readonly #settings: Settings
  readonly #setup: PbftSetup
  #loading: Promise<PbftEngine> | null = null
  #engine: PbftEngine | null = null
  #closed = false

  constructor(endpoints: readonly string[], settings: Settings, setup: PbftSetup) {
    this.nodes = endpoints
    this.#settings = settings
    this.#setup = setup
  }

  async run(
    kind: Operation['kind'],
    payload: Uint8Array,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array> {
    const engine = this.#engine ?? (await this.#load())
    return engine.run(kind, payload, timeoutMs, signal)
  }

  close(): void {
    this.#closed = true
    this.#engine?.close()
  }

  async #load(): Promise<PbftEngine> {
    this.#loading ??= import('./engine.js').then(
      ({ PbftEngine }) => new PbftEngine(this.nodes, this.#settings, this.#setup),
    )
    const engine = await this.#loading
    if (this.#closed) throw new ClientError('Closed', 'the client is closed')
    this.#engine = engine
    return engine
  }
}
