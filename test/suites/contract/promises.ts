/** Each promise, written once. docs/promises.md has them in words. */
import { expect } from 'vitest'
import { Client } from '../../../src/client/index.js'
import { listArchive } from '../../../src/node/archive/survey.js'
import type { Program } from './program.js'
import type { Scene, Settings } from './scene.js'
import { sleep, until } from './site.js'

const QUOTA_BYTES = 1_000_000
const LARGE = 'x'.repeat(QUOTA_BYTES / 4)
/** So many LARGE values are thrice the quota. */
const TOO_MANY = 12
/** For what a node does by itself each second. */
const SOON_MS = 15_000
/** A lost machine stays away for longer than a silent connection stays open. */
const LOST_MS = { simulated: 20_000, real: 3_000 }
/** After a loss, a call that takes longer counts as a pause. */
const PAUSE_MS = 200
/** For all pauses after one loss together. */
const PAUSED_MS_MAX = { raft: 1_000, pbft: 3_000 }
const LATE_MS_MAX = 3_000
/** None of these is why a member without a quorum fails a call. */
const WRONG_CAUSES = /frozen|too many|learner|not copied/

export const PROMISES = {
  async values(scene) {
    const program = await scene.start()
    for (const value of ['', 'grüße 🌍 "\\\n\0', LARGE]) {
      await program.put('schlüssel/1', value)
      expect(await program.get('schlüssel/1')).toBe(value)
    }
    expect(await program.get('schlüssel')).toBeNull()
    await program.delete('schlüssel/1')
    expect(await program.get('schlüssel/1')).toBeNull()
  },

  async errors(scene) {
    const program = await scene.start()
    await program.put('key', 'before')
    await refused(program.put('key', 'x'.repeat(2_000_000)), program.kinds.tooLarge)
    expect(await program.get('key')).toBe('before')
    if (scene.others.length === 0) return

    for (const name of scene.others) await scene.site.kill(name)
    const [write, read] = await Promise.all([
      errorOf(program.put('key', 'after')),
      refused(program.get('key'), program.kinds.unavailable),
    ])
    expect(`${write.message} ${read.message}`).not.toMatch(WRONG_CAUSES)
    if (!write.mayHaveEffect) expect(program.kinds.unavailable).toContain(write.kind)
    for (const name of scene.others) scene.serve(name)
    await until('the quorum', () => program.put('other', ''))
    if (!write.mayHaveEffect) expect(await program.get('key')).toBe('before')
  },

  /** Over Raft `home` is a new member, and over PBFT one that has missed writes. */
  async readiness(scene) {
    const { site, home, others } = scene
    if (scene.protocol === 'raft') await scene.addHome('voter')
    else {
      for (const name of [...others, home]) scene.serve(name)
      await scene.untilReady([...others, home])
      await scene.addUser()
      await site.kill(home)
    }
    await scene.operate(async ({ client }) => {
      for (let n = 0; n < TOO_MANY; n++) await client.put(`missed${n}`, LARGE)
    })
    const program = await scene.startHome()
    await until('readiness', () => program.isReady())
    await site.kill('n1')
    await until('a write without n1', () => program.put('key', 'value'))
    await site.kill('n2')
    await untilNotReady(program)
  },

  async calls(scene) {
    const program = await startLedByN1(scene)
    await program.put('key', 'first')
    // Such a Put may take effect once, as late as when its machine is back.
    const inDoubt = new Set<string | null>()
    await loseEachMachine(scene, async (rounds) => {
      const times: number[] = []
      let failures = 0
      for await (const value of rounds) {
        const put = program.put('key', value)
        times.push(await msOf(put.catch(() => failures++)))
        const isInDoubt = await put.then(
          () => false,
          (error) => (program.hasPlainPuts && error.mayHaveEffect) || Promise.reject(error),
        )
        // A plain Put that went to the lost machine waits for its timeout.
        if (isInDoubt) times.pop()
        const read = program.get('key')
        times.push(await msOf(read))
        if (isInDoubt) inDoubt.add(value)
        const isLate = inDoubt.delete(await read)
        if (!isInDoubt && !isLate) expect(await read).toBe(value)
      }
      if (!scene.site.isSimulated) return
      expect(failures, 'failed Puts').toBeLessThanOrEqual(1)
      const pauses = times.filter((ms) => ms > PAUSE_MS)
      const pausedMs = pauses.reduce((sum, ms) => sum + ms, 0)
      expect(pausedMs, `the pauses ${pauses}`).toBeLessThan(PAUSED_MS_MAX[scene.protocol])
    })
  },

  async watches(scene) {
    const program = await startLedByN1(scene)
    const watches = await watching(program)
    await loseEachMachine(scene, async (rounds) => {
      for await (const value of rounds) onTime(scene, await watches(value))
    })
  },

  async leases(scene) {
    const program = await startLedByN1(scene)
    const lease = await program.lease!('key', 10)
    await loseEachMachine(scene, async () => {
      await sleep(12_000)
      expect(lease.lost.reason).toBeUndefined()
      expect(await program.get('key')).toBe('leased')
    })
    await lease.revoke()
    expect(await program.get('key')).toBeNull()
  },

  async workers(scene) {
    const works = working(await startLedByN1(scene))
    await works('first')
    await loseEachMachine(scene, async (rounds) => {
      for await (const id of rounds) onTime(scene, await works(id))
    })
  },

  async learner(scene) {
    await scene.addHome('learner')
    scene.endpoints = [scene.site.seat(scene.home).client]
    const program = await scene.startHome()
    await until('readiness', () => program.isReady())
    await program.put('key', 'value')
    expect(await program.get('key')).toBe('value')
    if (program.watch) await (await watching(program))('changed')
    if (program.tables) await working(program)('job')
    if (program.lease) {
      await program.lease('held', 5)
      await sleep(7_000)
      expect(await program.get('held')).toBe('leased')
    }

    for (const name of scene.others) await scene.site.kill(name)
    await untilNotReady(program)
    const { message } = await refused(program.get('key'), program.kinds.unavailable)
    expect(message).not.toMatch(WRONG_CAUSES)
  },

  async quota(scene) {
    const program = await scene.start(withQuota())
    await refused(fill(program), program.kinds.full)
    expect(await program.get('large0')).toBe(LARGE)
  },

  async compaction(scene) {
    const program = await scene.start(withQuota({ compactWhenFull: true }))
    await fill(program, () => 'key')
    await untilCompacted(scene)
  },

  async retention(scene) {
    const program = await scene.start({
      flags: { autoCompactionRetention: '1s' },
      options: { limits: { autoCompaction: { mode: 'periodic', ms: 1_000 } } },
    })
    for (const value of ['a', 'b', 'c']) await program.put('key', value)
    await untilCompacted(scene)
    expect(await program.get('key')).toBe('c')
  },

  /** The program's user loses its rights while it runs and watches. Over PBFT users are on from the start. */
  async rights(scene) {
    const isSigned = scene.protocol === 'pbft'
    const name = 'app'
    if (!isSigned) scene.login = { user: { name, password: 'secret' } }
    const program = await scene.start()
    if (!isSigned)
      await scene.operate(async ({ etcd }) => {
        for (const user of ['root', name]) {
          await etcd.userAdd(user, 'secret')
          await etcd.userGrantRole(user, 'root')
        }
        await etcd.authEnable()
      })
    await program.put('key', 'value')
    expect(await program.get('key')).toBe('value')
    const seen: (string | null)[] = []
    const follow = async () => {
      for await (const value of program.watch!('key')) seen.push(value)
    }
    if (program.watch) {
      follow().catch((error) => seen.push(error.kind))
      await until('the first result', () => seen.length > 0)
    }

    await scene.operate(async ({ etcd }) => {
      const stranger = scene.own(new Client({ endpoints: scene.endpoints, ...scene.site.reach }))
      const read = stranger.get('key', { consistency: 'stale' })
      await expect(read).rejects.toThrow(/user name is empty|permission denied/)
      if (!isSigned) await etcd.userRevokeRole(name, 'root')
    })
    if (isSigned) await scene.deleteUser()
    await refused(program.put('key', 'other'), program.kinds.denied)
    await refused(program.get('key'), program.kinds.denied)
    if (!program.watch) return
    if (!isSigned) scene.login = { user: { name: 'root', password: 'secret' } }
    await scene.operate(async ({ client }) => {
      // Tables store the value as JSON, under another key.
      const { kvs } = await client.range('', { prefix: true })
      const { key, value } = kvs.find((kv) => `${kv.value}`.includes('value'))!
      await client.put(key, `${value}`.replace('value', 'secret'))
    })
    await until('the end of the watch', () => seen.length > 1)
    expect(seen).toEqual(['value', ...program.kinds.denied])
  },

  async archive(scene) {
    const { url, objects } = scene.site.archive
    const archived = async () => (await listArchive(objects)).lineages[0]?.head.revision ?? -1
    const program = await scene.start({ flags: { archive: url }, options: { archive: url } })
    await program.put('key', 'first')
    await until('the first backup', async () => (await archived()) >= 0)
    const { header } = await scene.operate(({ client }) => client.range('key'))
    await program.put('key', 'second')
    const isReported = program.warnings?.at(-1)?.includes(url) === true
    const isThere = async () => (await archived()) > header!.revision
    if (!isReported) await until('the write in the archive', isThere, SOON_MS)
  },

  async problems(scene) {
    const isAlone = scene.others.length === 0
    const [kind, text] = isAlone ? ['store-', /full|quota/] : ['no-quorum', /has no quorum/]
    const metric = new RegExp(`^quorate_problem\\{.*kind="${kind}.*\\} 1$`, 'm')
    const program = await scene.start(isAlone ? withQuota() : {})
    // Replicas that sign for any caller say so.
    const isOpen = scene.protocol === 'pbft' && scene.way.trustsServers
    const expected = isOpen ? [expect.stringContaining('signs for every caller')] : []
    expect(await program.problems()).toEqual(expected)
    if (program.metrics) expect(await program.metrics()).not.toMatch(metric)

    if (isAlone) await errorOf(fill(program))
    for (const name of scene.others) await scene.site.kill(name)
    await until('the problem', async () => expect((await program.problems()).join()).toMatch(text))
    if (program.metrics)
      await until('its metric', async () => metric.test(await program.metrics!()), SOON_MS)
  },
} as const satisfies Record<string, (scene: Scene) => Promise<void>>

function errorOf(
  call: Promise<unknown>,
): Promise<Error & { kind: string; mayHaveEffect: boolean }> {
  return call.then(
    () => Promise.reject(new Error('the call was not refused')),
    (error) => error,
  )
}

async function refused(call: Promise<unknown>, kinds: readonly string[]): Promise<Error> {
  const error = await errorOf(call)
  expect(kinds, error.message).toContain(error.kind)
  expect(error.mayHaveEffect, error.message).toBe(false)
  return error
}

function untilNotReady(program: Program): Promise<void> {
  return until('the end of readiness', async () => !(await program.isReady().catch(() => false)))
}

/** The program's own node must not lead, since that is never lost. PBFT's first primary is n1. */
async function startLedByN1(scene: Scene): Promise<Program> {
  if (scene.protocol === 'pbft') return scene.start()
  await scene.addHome('voter')
  await scene.operate(({ client }) =>
    until('n1 to lead', async () => {
      const { role } = await client.status(scene.site.seat('n1').client)
      return role === 'leader' || client.transferLeadership('n1').then(() => false)
    }),
  )
  const program = await scene.startHome()
  await until('readiness', () => program.isReady())
  return program
}

/**
 * Loses each server in turn, the leader last, and so whichever the program uses. `meanwhile` gets a new
 * value each half second while the machine is away.
 */
async function loseEachMachine(
  scene: Scene,
  meanwhile: (rounds: AsyncIterable<string>) => Promise<void>,
): Promise<void> {
  const { site } = scene
  async function* roundsWithout(name: string) {
    const endsAt = performance.now() + LOST_MS[site.isSimulated ? 'simulated' : 'real']
    for (let n = 0; n < 2 || performance.now() < endsAt; await sleep(500)) yield `${name}-${n++}`
  }
  for (const name of scene.servers.toReversed()) {
    const bringBack = site.lose(name)
    await meanwhile(roundsWithout(name))
      .catch((cause) => Promise.reject(new Error(`without ${name}: ${cause}`, { cause })))
      .finally(bringBack)
    await scene.untilReady([name])
  }
}

/** Returns a function that writes a value, and resolves with the time until the watch has it. */
async function watching(program: Program): Promise<(value: string) => Promise<number>> {
  const seen: (string | null)[] = []
  const follow = async () => {
    for await (const value of program.watch!('key')) seen.push(value)
  }
  follow().catch((error) => seen.push(String(error)))
  await until('the first result', () => seen.length > 0)
  return async (value) => {
    let attempt = 0
    await until('a write', () => program.put('key', `${value}/${++attempt}`))
    const isSeen = () => seen.includes(`${value}/${attempt}`) || Promise.reject(seen.at(-1))
    const ms = await msOf(until('the change', isSeen))
    expect(seen, 'each change once').toEqual([...new Set(seen)])
    return ms
  }
}

/** Returns a function that adds a job, and resolves with the time until it is finished once. */
function working(program: Program): (id: string) => Promise<number> {
  const db = program.tables!()
  const finished: string[] = []
  db.work('jobs', async (id, job) => {
    await job.finish(({ rows }) => rows.set('last', id))
    finished.push(id)
  })
  return async (id) => {
    await db.write(({ jobs }) => void jobs.add(id))
    const ms = await msOf(until(`the job ${id}`, () => finished.includes(id)))
    expect(finished).toEqual([...new Set(finished)])
    return ms
  }
}

function onTime({ site }: Scene, ms: number): void {
  if (site.isSimulated) expect(ms, 'the delay').toBeLessThan(LATE_MS_MAX)
}

async function msOf(work: Promise<unknown>): Promise<number> {
  const beganAt = performance.now()
  await work
  return Math.round(performance.now() - beganAt)
}

function withQuota(more: { compactWhenFull?: true } = {}): Settings {
  return {
    flags: { quotaBackendBytes: String(QUOTA_BYTES), ...more },
    options: { limits: { quotaBytes: QUOTA_BYTES, ...more } },
  }
}

async function fill(program: Program, keyOf = (n: number) => `large${n}`): Promise<void> {
  for (let n = 0; n < TOO_MANY; n++) await program.put(keyOf(n), LARGE)
}

function untilCompacted(scene: Scene): Promise<void> {
  return scene.operate(({ client }) => {
    const readFirst = () => client.range('key', { revision: 2 })
    return until('a compaction', () => refused(readFirst(), ['Compacted']), SOON_MS)
  })
}
