/**
 * A store for express-session, so that each instance knows each session:
 *
 *     app.use(session({ store: new TablesStore(db), secret, resave: false, saveUninitialized: false }))
 */
import { type SessionData, Store } from 'express-session'
import { indexed, type Tables, type Tx, table } from 'quorate/tables'

declare module 'express-session' {
  interface SessionData {
    user: string
  }
}

/** For a cookie without `maxAge`. */
const IDLE_MS = 86_400_000

export const layout = {
  sessions: indexed(table<{ user: string | null; json: string }>(), { user: { on: ['user'] } }),
}
type Done<T = void> = (error: unknown, result?: T) => void

export class TablesStore extends Store {
  readonly #db: Tables<typeof layout>

  constructor(db: Tables<typeof layout>) {
    super()
    this.#db = db
  }

  override get(id: string, done: Done<SessionData | null>): void {
    const load = this.#db.read(async ({ sessions }) =>
      JSON.parse((await sessions.get(id))?.json ?? 'null'),
    )
    load.then((session) => done(null, session), done)
  }

  override set(id: string, session: SessionData, done?: Done): void {
    this.#write(done, ({ sessions }) => {
      const row = { user: session.user ?? null, json: JSON.stringify(session) }
      sessions.set(id, row, expiryOf(session))
    })
  }

  /** Only moves the expiry: another request may have changed or ended the session meanwhile. */
  override touch(id: string, session: SessionData, done?: Done): void {
    this.#write(done, async ({ sessions }) => {
      const row = await sessions.get(id)
      if (row !== undefined) sessions.set(id, row, expiryOf(session))
    })
  }

  override destroy(id: string, done?: Done): void {
    this.#write(done, ({ sessions }) => sessions.delete(id))
  }

  #write(done: Done | undefined, change: (tx: Tx<typeof layout>) => unknown): void {
    this.#db.write(change).then(
      () => done?.(null),
      (error) => done?.(error),
    )
  }
}

export async function logOutEverywhere({ sessions }: Tx<typeof layout>, user: string) {
  for (const [id] of await sessions.by.user.list({ equals: user })) sessions.delete(id)
}

const expiryOf = ({ cookie }: SessionData) => ({ ttlMs: Math.max(1, cookie.maxAge ?? IDLE_MS) })
