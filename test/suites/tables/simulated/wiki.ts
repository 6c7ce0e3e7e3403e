/**
 * A wiki: members with unique addresses, sessions and locks that expire, pages with a history, and a
 * live banner. Its second version adds a field and an index.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type SeedOptions, simulateTables, type Tables, table } from 'quorate/tables'
import { z } from 'zod'
import { retried } from './support.ts'

export const MISTAKES = [
  'changes a row by get and set during a deploy',
  'caches sessions in the process',
  'trusts a lock that may have expired',
  'orders by the clock of the instance',
] as const
type Mistake = (typeof MISTAKES)[number]

const MEMBERS = ['ada', 'ben']
const Member = z.object({ email: z.string(), name: z.string() })
const email = { on: ['email'], unique: true } as const
const first = {
  members: table(Member, { indexes: { email } }),
  sessions: table<string>(),
  locks: table<string>(),
  pages: table<string[]>(),
  banners: table<string, number>(),
}
const second = {
  ...first,
  members: table(Member.extend({ team: z.string().optional() }), {
    indexes: { email, team: { on: ['team'] } },
  }),
}

function start(db: Tables<typeof first>, show: (banner?: string) => void, mistake?: Mistake) {
  const cache = new Map<string, string>()
  void (async () => {
    for await (const [last] of db.watch(({ banners }) => banners.list({ reverse: true, limit: 1 })))
      show(last?.[1])
  })()
  return {
    rename: (id: string, name: string) =>
      db.write(async ({ members }) => {
        if (mistake !== 'changes a row by get and set during a deploy')
          return void (await members.update(id, { name }))
        const member = await members.get(id)
        if (member !== undefined) members.set(id, { ...member, name })
      }),
    join: async (_id: string, _team: string): Promise<boolean> => false,
    logIn: (token: string, id: string) =>
      db.write(({ sessions }) => sessions.set(token, id, { ttlMs: 60_000 }), { once: token }),
    async logOut(token: string) {
      await db.write(({ sessions }) => sessions.delete(token))
      cache.delete(token)
    },
    async memberOf(token: string) {
      const id = cache.get(token) ?? (await db.read(({ sessions }) => sessions.get(token)))
      if (id !== undefined && mistake === 'caches sessions in the process') cache.set(token, id)
      return id
    },
    /** Rendering takes too long for a transaction, so a lock keeps other editors out. */
    async append(line: string): Promise<boolean> {
      const lines = await db.write(async ({ locks, pages }) => {
        if ((await locks.get('home')) !== undefined) return null
        locks.set('home', line, { ttlMs: 5_000 })
        return (await pages.get('home')) ?? []
      })
      if (lines === null) return false
      await sleep(200)
      return db.write(async ({ locks, pages }) => {
        const isTrusted = mistake === 'trusts a lock that may have expired'
        if (!isTrusted && (await locks.get('home')) !== line) return false
        pages.set('home', [...lines, line])
        locks.delete('home')
        return true
      })
    },
    announce: (text: string) =>
      db.write(async ({ banners }) => {
        if (mistake === 'orders by the clock of the instance') return banners.set(Date.now(), text)
        const [last] = await banners.list({ reverse: true, limit: 1 })
        banners.set((last?.[0] ?? 0) + 1, text)
      }),
  }
}

export const simulate = (options: SeedOptions, mistake?: Mistake) =>
  simulateTables(first, {
    ...options,
    outside: () => ({
      joined: new Set<string>(),
      appended: [] as string[],
      /** With the banners that were acknowledged before it was sent. */
      announced: new Map<string, string[]>(),
      shown: new Map<string, string | undefined>(),
    }),
    setup: (db) =>
      db.write(({ members }) =>
        MEMBERS.map((id) => members.set(id, { email: `${id}@example.org`, name: id })),
      ),
    instance: (db, { name, outside }) =>
      start(db, (text) => outside.shown.set(name, text), mistake),
    deploy: {
      layout: second,
      instance: (db, { name, outside }) => ({
        ...start(db as never, (text) => outside.shown.set(name, text), mistake),
        async join(id: string, team: string) {
          await db.write(({ members }) => members.update(id, { team }))
          return true
        },
      }),
    },
    async client(wiki, { name, draw, outside }) {
      const id = draw.pick(MEMBERS)
      const actions = {
        async profile() {
          if (await wiki.join(id, 'red')) outside.joined.add(id)
          await wiki.rename(id, name)
        },
        async session() {
          await wiki.logIn(name, id)
          await wiki.memberOf(name)
          await retried(() => wiki.logOut(name))
          assert.ok((await wiki.memberOf(name)) === undefined, `${name} is still logged in`)
        },
        async edit() {
          if (await wiki.append(name)) outside.appended.push(name)
        },
        async banner() {
          const earlier = [...outside.announced.keys()]
          await wiki.announce(name)
          outside.announced.set(name, earlier)
        },
      }
      await draw.pick(Object.values(actions))()
    },
    async atEnd(db, { joined, appended, announced, shown }) {
      const { red, lines, order } = await db.read(async ({ members, pages, banners }) => ({
        red: new Map(await members.by.team.list({ prefix: ['red'] })),
        lines: (await pages.get('home')) ?? [],
        order: (await banners.list()).map(([, text]) => text),
      }))
      for (const id of joined) assert.ok(red.has(id), `${id} has lost the team`)
      for (const line of appended) assert.ok(lines.includes(line), `the line of ${line} is lost`)
      for (const [text, earlier] of announced)
        for (const one of earlier)
          assert.ok(order.indexOf(one) < order.indexOf(text), `${text} comes before ${one}`)
      for (const [name, text] of shown) assert.ok(text === order.at(-1), `${name} shows ${text}`)
    },
  })
