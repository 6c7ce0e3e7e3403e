/**
 * Reads one revision directly from the store of an in-process node. A read that cannot be served
 * returns null. The caller then sends a request, which returns the result or a proper error.
 */
import type { Steps } from '../../base/steps.js'
import { ANSWER_BYTES_MAX } from '../../machine/kv/replies.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import type { Version } from '../../machine/kv/version.js'
import type { Span } from '../format/paths.js'
import type { ByteBudget } from './budget.js'
import type { OwnStore } from './own-store.js'
import type { TimeSlicer } from './slices.js'
import { countEntry, type Entry, type Store } from './store.js'

/** The approximate number of bytes to read before yielding to other work. */
const STEP_BYTES = 500_000
/** The cost of one key lookup, expressed as the number of bytes that take as long to copy. */
const KEY_BYTES = 1_000
/** The cost, in equivalent bytes, of one step of a range scan, even if it finds no live key. */
const STORE_STEP_BYTES = 5_000

export type Query = { readonly budget?: ByteBudget | undefined } & (
  | { readonly type: 'Get'; readonly path: string }
  | {
      readonly type: 'Page'
      readonly span: Span
      readonly limit: number
      readonly reverse: boolean
    }
  | { readonly type: 'Count'; readonly span: Span }
)

export class DirectReader {
  readonly #store: Pick<Store, 'prefix' | 'scratch'>
  readonly #own: OwnStore
  readonly reader: RevisionReader
  readonly #slices: TimeSlicer
  #bytesLeft = STEP_BYTES

  constructor(
    store: Pick<Store, 'prefix' | 'scratch'>,
    own: OwnStore,
    reader: RevisionReader,
    slices: TimeSlicer,
  ) {
    this.#store = store
    this.#own = own
    this.reader = reader
    this.#slices = slices
  }

  /** True if the store has applied no write or permission change since this reader was created. */
  isLatestOf(own: OwnStore): boolean {
    return own === this.#own && own.applied() === this.reader
  }

  /** Reads one key synchronously. Returns null if it cannot be read, or if it is time to yield. */
  getAtOnce(path: string): Entry[] | null {
    if (this.#bytesLeft < 0 || !this.#isReadable) return null
    try {
      return this.#get(path)
    } catch (error) {
      return unreadable(error)
    }
  }

  async read(query: Query): Promise<Entry[] | null> {
    for (const steps = this.#stepsOf(query); ; this.#bytesLeft -= STORE_STEP_BYTES) {
      if (this.#bytesLeft < 0) {
        await this.#slices.next()
        this.#bytesLeft = STEP_BYTES
      }
      if (!this.#isReadable) return null
      try {
        const step = steps.next()
        if (step.done === true) return step.value
      } catch (error) {
        return unreadable(error)
      }
    }
  }

  get #isReadable(): boolean {
    return this.#own.isOpen && this.reader.isReadable
  }

  *#stepsOf(query: Query): Steps<Entry[] | null> {
    if (query.type === 'Get') return this.#get(query.path)
    const { prefix } = this.#store
    const range = { key: prefix + query.span.from, end: prefix + query.span.to }
    if (!this.#own.mayRead(range)) return null
    if (query.type === 'Count') return [countEntry(yield* this.reader.count(range))]
    const entries: Entry[] = []
    let bytes = 0
    const take = (version: Version): boolean => {
      bytes += version.key.length + version.length
      const entry = this.#entryOf(version.key.slice(prefix.length), version)
      query.budget?.spend(version.key.length + version.length)
      return (
        entries.push(entry) < query.limit && bytes <= ANSWER_BYTES_MAX && !query.budget?.isSpent
      )
    }
    yield* this.reader.walk(range, take, query.reverse)
    return bytes <= ANSWER_BYTES_MAX ? entries : null
  }

  #get(path: string): Entry[] | null {
    const key = this.#store.prefix + path
    if (!this.#own.mayRead({ key, end: '' })) return null
    const version = this.reader.get(key)
    if (version !== null) return [this.#entryOf(path, version)]
    this.#bytesLeft -= KEY_BYTES
    return []
  }

  #entryOf(path: string, version: Version): Entry {
    const { length } = version
    const { scratch } = this.#store
    const bytes = length <= scratch.length ? scratch : Buffer.allocUnsafe(length)
    version.copyValue(bytes, 0)
    this.#bytesLeft -= KEY_BYTES + length
    return { path, text: bytes.toString(undefined, 0, length), revision: version.mod }
  }
}

/**
 * Returns null for a corrupt page, which stops the node anyway, and rethrows other errors. It
 * matches the error by name, because the package may be loaded twice.
 */
function unreadable(error: unknown): null {
  if (error instanceof Error && error.name === 'PageError') return null
  throw error
}
