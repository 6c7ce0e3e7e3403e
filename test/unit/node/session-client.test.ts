import { expect, it } from 'vitest'
import { encodeAnswer, encodeOk } from '../../../src/machine/answers.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { INFLIGHT_MAX, SessionClient } from '../../../src/node/requests/session-client.js'
import { nodeOf, type ServedParts } from '../../support/fake-node.js'

/** Answers after 50 ms, if the caller's timeout is long enough. */
const submit: ServedParts['submit'] = ({ session }, timeoutMs, done) => {
  const answer =
    session === 0 ? encodeAnswer({ type: 'SessionOpened', session: 1 }) : encodeOk(Uint8Array.of(0))
  if (timeoutMs < 50)
    setTimeout(() => done({ type: 'Indeterminate', reason: 'timed out' }), timeoutMs)
  else setTimeout(() => done({ type: 'Answer', bytes: answer }), 50)
}

it('a caller with a long timeout is served although one with a short timeout opened the session', async () => {
  const client = new SessionClient(nodeOf({ submit }))
  const command = Uint8Array.of(1)
  const events: string[] = []
  // Timers of one process fire in the order of their times, however busy the machine is.
  setTimeout(() => events.push('the session is open'), 50)
  const hasty = client.submit(command, 5).then(({ type }) => events.push(type))
  const patient = client.submit(command, 60_000).then(({ type }) => events.push(type))
  await Promise.all([hasty, patient])
  // The command with the short timeout was not even sent.
  expect(events).toEqual(['NotLeader', 'the session is open', 'Result'])
})

it.each([
  { type: 'Indeterminate', reason: 'the deadline passed' },
  { type: 'Overloaded', reason: 'it was not proposed', timedOut: true },
] as const)(
  'an attempt to open a session that ends as $type fails no command with time left',
  async (unanswered) => {
    let attempts = 0
    const submit: ServedParts['submit'] = ({ session }, _, done) => {
      const opened = encodeAnswer({ type: 'SessionOpened', session: 1 })
      const bytes = session === 0 ? opened : encodeOk(Uint8Array.of(0))
      const isFirst = session === 0 && ++attempts === 1
      setImmediate(() => done(isFirst ? unanswered : { type: 'Answer', bytes }))
    }
    const client = new SessionClient(nodeOf({ submit }), { forward: true })
    const outcomes = await Promise.all([1, 2].map((n) => client.submit(Uint8Array.of(n), 60_000)))
    expect(outcomes.map(({ type }) => type)).toEqual(['Result', 'Result'])
    // The commands share the second attempt as well.
    expect(attempts).toBe(2)
  },
)

it('a command that is lost on its way to the leader does not block others', async () => {
  const machine = new SessionMachine(new KvMachine())
  let index = 0
  // The leader dropped sequence number 1, which is forwarded again a second later.
  const submit: ServedParts['submit'] = (request, _, done) => {
    if (request.session !== 0 && request.seq === 1 && index === 1) return
    const [bytes] = machine.applyEntry({ index: ++index, time: 0, requests: [request] })
    if (bytes !== undefined) setImmediate(() => done({ type: 'Answer', bytes }))
  }
  const client = new SessionClient(nodeOf({ submit, commandTimeoutMs: 5_000 }), {
    forward: true,
  })
  void client.submit(new Uint8Array(0), 5_000)
  const seen = new Set<string>()
  for (let i = 0; i < 3_000; i++) seen.add((await client.submit(new Uint8Array(0), 5_000)).type)
  expect([...seen]).toEqual(['Result'])
})

it.each([
  { type: 'NotLeader', leader: null },
  { type: 'Overloaded', reason: 'busy' },
  { type: 'Indeterminate', reason: 'deposed' },
] as const)('forwards $type once', async (outcome) => {
  const asked: number[] = []
  const submit: ServedParts['submit'] = ({ session, seq }, _, done) => {
    if (session !== 0) asked.push(seq)
    const bytes = encodeAnswer({ type: 'SessionOpened', session: 1 })
    setImmediate(() => done(session === 0 ? { type: 'Answer', bytes } : outcome))
  }
  const client = new SessionClient(nodeOf({ submit }))
  expect(await client.submit(Uint8Array.of(1), 1_000)).toEqual(outcome)
  expect(asked).toEqual([1])
})

it('distributes commands over its sessions, and counts those that were not executed', {
  tags: 'slow',
}, async () => {
  const sessions = new Set<number>()
  let opened = 0
  const submit: ServedParts['submit'] = ({ session }, _, done) => {
    if (session !== 0) sessions.add(session)
    else setImmediate(() => done({ type: 'Answer', bytes: opening(++opened) }))
  }
  const opening = (session: number) => encodeAnswer({ type: 'SessionOpened', session })
  const options = { forward: true, sessions: 4 }
  const client = new SessionClient(nodeOf({ submit }), options)
  // There are no answers: each session takes 512 commands, and the next one is rejected at once.
  for (let i = 0; i < 4 * 512; i++) void client.submit(Uint8Array.of(1), 60_000)
  expect(await client.submit(Uint8Array.of(1), 60_000)).toMatchObject({ type: 'Overloaded' })
  expect(client.outcomes.proposalsFailed).toBe(1)
  await expect.poll(() => [...sessions]).toEqual([1, 2, 3, 4])
})

it('counts reads that were not confirmed', async () => {
  const outcomes = [{ type: 'Ready' }, { type: 'NotLeader', leader: null }] as const
  const asked = [...outcomes]
  const read: ServedParts['read'] = (_, done) => done(asked.shift()!)
  const client = new SessionClient(nodeOf({ read }))
  expect([await client.read(1_000), await client.read(1_000)]).toEqual(outcomes)
  expect(client.outcomes).toMatchObject({ readsFailed: 1, readsSlow: 0 })
})

const RESTORED = { type: 'Indeterminate', reason: 'a snapshot', restored: true } as const

it.each([
  ['Result', 'is executed', { type: 'Answer', bytes: encodeOk(Uint8Array.of(0)) }],
  ['Indeterminate', 'is refused', { type: 'NotLeader', leader: null }],
  [
    'Indeterminate',
    'finds its session expired',
    { type: 'Answer', bytes: encodeAnswer({ type: 'SessionExpired' }) },
  ],
] as const)(
  'a command is sent again after a snapshot, and ends as %s if it %s',
  async (type, _, last) => {
    const asked: number[] = []
    const submit: ServedParts['submit'] = ({ session, seq }, _, done) => {
      const bytes = encodeAnswer({ type: 'SessionOpened', session: 1 })
      if (session === 0) done({ type: 'Answer', bytes })
      else done(asked.push(seq) < 3 ? RESTORED : last)
    }
    const client = new SessionClient(nodeOf({ submit }), { forward: true })
    expect(await client.submit(Uint8Array.of(1), 1_000)).toMatchObject({ type })
    expect(asked).toEqual([1, 1, 1])
  },
)

it('opens one session for consecutive commands, and more only for concurrent ones', async () => {
  const machine = new SessionMachine(new KvMachine())
  let index = 0
  const submit: ServedParts['submit'] = (request, _, done) => {
    const [bytes] = machine.applyEntry({ index: ++index, time: 0, requests: [request] })
    setImmediate(() => done({ type: 'Answer', bytes: bytes! }))
  }
  const client = new SessionClient(nodeOf({ submit }), { forward: true, sessions: 4 })
  const send = () => client.submit(new Uint8Array(0), 60_000)
  for (let i = 0; i < 6; i++) await send()
  expect([machine.sessionCount, index]).toEqual([1, 7])
  await Promise.all([send(), send(), send(), send()])
  expect(machine.sessionCount).toBe(4)
})

it('makes a command wait for an opening only if the open sessions are full', async () => {
  const asked: number[] = []
  // After the first command, the cluster stalls.
  const submit: ServedParts['submit'] = ({ session }, _, done) => {
    const opened = encodeAnswer({ type: 'SessionOpened', session: 1 })
    const bytes = session === 0 ? opened : encodeOk(Uint8Array.of(0))
    if (asked.push(session) <= 2) setImmediate(() => done({ type: 'Answer', bytes }))
  }
  const client = new SessionClient(nodeOf({ submit }), { forward: true, sessions: 4 })
  const send = (timeoutMs = 50) => client.submit(Uint8Array.of(1), timeoutMs)
  await send(60_000)
  const ended: string[] = []
  for (let i = 0; i < 4 * INFLIGHT_MAX; i++) void send().then(({ type }) => ended.push(type))
  expect(asked.slice(2).filter((session) => session === 1)).toHaveLength(INFLIGHT_MAX)
  expect(asked.slice(2).filter((session) => session === 0)).toHaveLength(3)
  expect((await send()).type).toBe('Overloaded')
  expect(ended).toEqual([])
})
