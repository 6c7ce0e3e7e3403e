/** Rows and jobs on top of a run. It keeps their timers and deletion marks, and notices expiry. */
import { deletionMarkOf, folderOf, type Span } from './paths.js'
import type { Body, Page, Run } from './run.js'
import { isOverdue, timerOf } from './timers.js'

/**
 * Takes the place of a result that rests on rows whose time is over. They are deleted, and the
 * function runs again. If they were only hidden, a process with a slower clock would still see them.
 */
export class Overdue {
  readonly paths: readonly string[]

  constructor(paths: Iterable<string>) {
    this.paths = [...paths]
  }
}

export type Change<R = unknown> = (transaction: Transaction) => R | Promise<R>

export class Transaction {
  readonly run: Run
  readonly #calledAt: number
  readonly #overdue = new Set<string>()
  /** Paths that cannot have existed before. */
  readonly #created = new Set<string>()
  readonly #staleTimers: string[] = []

  /** Expiry is judged at `calledAt` in all runs, or a busy table would always have an overdue row. */
  static body<R>(change: Change<R>, calledAt: number): Body<R> {
    return (run) => new Transaction(run, calledAt).#execute(change)
  }

  private constructor(run: Run, calledAt: number) {
    this.run = run
    this.#calledAt = calledAt
  }

  async get(path: string): Promise<string | undefined> {
    const text = await this.run.get(path)
    if (isOverdue(text, this.#calledAt)) this.#overdue.add(path)
    return text
  }

  async list(span: Span, page: Page): Promise<[path: string, text: string][]> {
    const rows = await this.run.list(span, page)
    for (const [path, text] of rows) if (isOverdue(text, this.#calledAt)) this.#overdue.add(path)
    return rows
  }

  /** Undefined deletes. `isNew` saves a read. */
  set(path: string, text: string | undefined, isNew = false): void {
    this.run.set(path, text)
    if (isNew) this.#created.add(path)
  }

  /** For a timer whose row was replaced without being read. */
  dropTimer(timer: string): void {
    this.#staleTimers.push(timer)
  }

  async #execute<R>(change: Change<R>): Promise<R> {
    const { run } = this
    let result: R
    try {
      result = await change(this)
    } catch (error) {
      throw this.#overdue.size > 0 ? new Overdue(this.#overdue) : error
    }
    if (this.#overdue.size > 0) throw new Overdue(this.#overdue)
    run.requireNoOpenRead()
    const writes = [...run.writes]
    for (const timer of this.#staleTimers) run.set(timer, undefined)
    await Promise.all(writes.map(([path, text]) => this.#complete(path, text)))
    return result
  }

  async #complete(path: string, text: string | undefined): Promise<void> {
    const { run } = this
    const timer = timerOf(path, text)
    const isWorthRead = text === undefined || timer !== undefined || run.reads.has(path)
    const before = isWorthRead && !this.#created.has(path) ? await run.before(path) : undefined
    const timerBefore = timerOf(path, before)
    if (timerBefore !== undefined) run.set(timerBefore, undefined)
    if (timer !== undefined) run.set(timer, '')
    if (text !== undefined) return
    if (before === undefined) run.writes.delete(path)
    else run.set(deletionMarkOf(folderOf(path)), '')
  }
}
