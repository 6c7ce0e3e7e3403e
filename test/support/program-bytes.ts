import type { ApplyContext, StateMachine } from '../../src/index.js'

export function isProgramBytes(bytes: Uint8Array): boolean {
  return Buffer.isBuffer(bytes) && bytes.slice().buffer !== bytes.buffer
}

/** A deterministic counter that overwrites all bytes that it gets, and returns its state itself. */
export class Careless implements StateMachine {
  readonly #sum = Buffer.from('00000000')
  readonly #faults: Set<string>

  /** `faults` collects the methods that got wrong bytes. */
  constructor(faults: Set<string>) {
    this.#faults = faults
  }

  check(command: Uint8Array): void {
    this.#consume('check', command, /^add 1$/)
  }

  apply(command: Uint8Array, { principal }: ApplyContext): Uint8Array {
    if (principal !== undefined) this.#consume('principal of apply', principal)
    if (this.#consume('apply', command, /^add 1$/) === 'add 1')
      this.#sum.write(String(Number(this.hash()) + 1).padStart(8, '0'))
    return this.#sum
  }

  query(query: Uint8Array, { principal }: Pick<ApplyContext, 'principal'>): Uint8Array {
    if (principal !== undefined) this.#consume('principal of query', principal)
    this.#consume('query', query, /^sum$/)
    return this.#sum
  }

  *snapshot(): Iterable<Uint8Array> {
    yield this.#sum
  }

  restore(chunks: Iterable<Uint8Array>): void {
    this.#sum.write([...chunks].map((chunk) => this.#consume('restore', chunk, /^\d{8}$/)).join(''))
  }

  hash(): string {
    return String(Number(this.#sum.toString()))
  }

  #consume(method: string, bytes: Uint8Array, expected = /[^\0]/): string {
    const text = bytes.toString()
    const isOwn = isProgramBytes(bytes) && bytes.buffer.byteLength === bytes.length
    if (isOwn && expected.test(text)) bytes.fill(0)
    else this.#faults.add(method)
    return text
  }
}
