import { describe, expect, it } from 'vitest'
import { latin1Decode, latin1Encode } from '../../../../src/base/latin1.js'
import {
  type ClientEffect,
  type ClientInput,
  type ClientOptions,
  newClient,
  OPENING,
  QUEUE_FULL,
} from '../../../../src/consensus/client/state.js'
import { isIdle, stepClient } from '../../../../src/consensus/client/step.js'

const bytes = latin1Encode
const text = latin1Decode

function client(options: Partial<ClientOptions> = {}) {
  const c = newClient({
    nodes: ['n1', 'n2', 'n3'],
    seed: 3,
    inflightMax: 4,
    queuedMax: 4,
    attemptTimeoutMs: 100,
    backoffMsMin: 10,
    backoffMsMax: 80,
    session: {
      openCommand: bytes('open'),
      idleMsMax: 60_000,
      answersMax: 8,
      answerBytesMax: 1_000,
      opened: (answer) =>
        text(answer).startsWith('session ') ? Number(text(answer).slice(8)) : null,
      refused: (answer) =>
        text(answer) === 'expired'
          ? 'expired'
          : text(answer) === 'overloaded'
            ? 'overloaded'
            : null,
    },
    ...options,
  })
  const step = (input: ClientInput) => stepClient(c, input)
  return {
    c,
    step,
    tick: (now: number) => step({ type: 'Tick', now }),
    command: (id: number, deadline = 10_000) =>
      step({ type: 'Command', id, command: bytes(`c${id}`), deadline }),
    query: (id: number, deadline = 10_000) =>
      step({ type: 'Query', id, query: bytes(`q${id}`), deadline }),
    answer: (sent: ClientEffect | undefined, outcome: string) => {
      const { id, attempt } = sentOf(sent)
      return step({
        type: 'Reply',
        id,
        attempt,
        outcome: { type: 'Answer', bytes: bytes(outcome) },
      })
    },
    blocked: (sent: ClientEffect | undefined) => {
      const { id, attempt } = sentOf(sent)
      const outcome = { type: 'Answer', bytes: bytes('overloaded'), isBlocked: true } as const
      return step({ type: 'Reply', id, attempt, outcome })
    },
    notLeader: (sent: ClientEffect | undefined, leader: string | null) => {
      const { id, attempt } = sentOf(sent)
      return step({ type: 'Reply', id, attempt, outcome: { type: 'NotLeader', leader } })
    },
    unclear: (sent: ClientEffect | undefined) => {
      const { id, attempt } = sentOf(sent)
      return step({
        type: 'Reply',
        id,
        attempt,
        outcome: { type: 'Indeterminate', reason: 'stepped down' },
      })
    },
  }
}

function sentOf(effect: ClientEffect | undefined) {
  if (effect?.type !== 'SendCommand' && effect?.type !== 'SendQuery') throw new Error('not a send')
  return effect
}

/** A client with session 9 whose command 1 has been sent. */
function withSession(options: Partial<ClientOptions> = {}) {
  const k = client(options)
  const [opening] = k.command(1)
  const sends = k.answer(opening, 'session 9')
  return { ...k, first: sends[0] }
}

const doneOf = (effects: readonly ClientEffect[]) => effects.filter((e) => e.type === 'Done')

describe('sessions', () => {
  it('are opened by the first command, which is then sent with the first sequence number', () => {
    const k = client()
    const [opening] = k.command(1)
    expect(opening).toMatchObject({
      type: 'SendCommand',
      id: OPENING,
      request: { session: 0, ackedThrough: 0, command: bytes('open') },
    })
    const sends = k.answer(opening, 'session 9')
    expect(sends).toMatchObject([
      { type: 'SendCommand', id: 1, request: { session: 9, seq: 1, ackedThrough: 0 } },
    ])
  })

  it('are opened by one request at a time, with a new nonce for each attempt', () => {
    const k = client()
    const [first] = k.command(1)
    expect(k.command(2)).toEqual([])
    const again = [...k.tick(100), ...k.tick(300)]
    expect(again).toHaveLength(1)
    expect(sentOf(again[0])).toMatchObject({ id: OPENING })
    const nonce = (e: ClientEffect | undefined) => (e?.type === 'SendCommand' ? e.request.seq : 0)
    expect(nonce(again[0])).not.toBe(nonce(first))
  })

  it('acknowledge all commands that ended, up to the first that has not', () => {
    const k = withSession()
    const [second] = k.command(2)
    k.answer(second, 'x')
    expect(k.command(3)).toMatchObject([{ request: { seq: 3, ackedThrough: 0 } }])
    k.answer(k.first, 'x')
    expect(k.command(4)).toMatchObject([{ request: { seq: 4, ackedThrough: 2 } }])
  })

  it('are opened only by the answer to the latest request, not by a repeated older one', () => {
    const k = client()
    const [first] = k.command(1)
    const [sent] = k.answer(first, 'session 9')
    k.answer(sent, 'expired')
    const [second] = k.command(2)
    expect(sentOf(second)).toMatchObject({ id: OPENING })
    expect(k.answer(first, 'session 9')).toEqual([])
    expect(k.c.session).not.toBe(9)
    expect(k.answer(second, 'session 12')).toMatchObject([{ request: { session: 12, seq: 1 } }])
  })

  it('that expired leave sent commands indeterminate and are replaced', () => {
    // A proxy sends the request twice: the first copy is executed, the second is rejected and answered first.
    const k = withSession()
    expect(doneOf(k.answer(k.first, 'expired'))).toMatchObject([
      { outcome: { type: 'Indeterminate' } },
    ])
    expect(k.command(2)).toMatchObject([{ id: OPENING }])
  })

  it('are replaced before they can expire, after half of the time without activity', () => {
    const k = withSession()
    k.tick(90)
    k.answer(k.first, 'x')
    k.tick(29_999)
    const [second] = k.command(2, 90_000)
    expect(second).toMatchObject({ id: 2, request: { session: 9, seq: 2 } })
    k.answer(second, 'x')
    // The time counts from when the request was sent.
    k.tick(59_999)
    const [opening] = k.command(3, 90_000)
    expect(opening).toMatchObject({ id: OPENING })
    expect(k.answer(opening, 'session 12')).toMatchObject([{ request: { session: 12, seq: 1 } }])
  })

  it.each([
    ['answers', 'x', 8],
    ['bytes', 'x'.repeat(300), 3],
  ])(
    'are replaced when one lost request prevents the acknowledgement of too many %s',
    (_, answer, seqs) => {
      const k = withSession()
      for (let id = 2; id <= seqs; id++) k.answer(k.command(id)[0], answer)
      const [opening] = k.command(20)
      expect(opening).toMatchObject({ id: OPENING })
      expect(k.answer(opening, 'session 12')).toMatchObject([{ request: { session: 12, seq: 1 } }])
      // The lost request keeps its session and sequence number. Its end acknowledges nothing in the new session.
      k.tick(100)
      const [again] = k.tick(200)
      expect(again).toMatchObject({ id: 1, request: { session: 9, seq: 1, ackedThrough: 0 } })
      k.answer(again, 'x')
      expect(k.command(21)).toMatchObject([{ request: { session: 12, seq: 2, ackedThrough: 0 } }])
    },
  )

  it('that were replaced still acknowledge what ended, up to the first command that has not', () => {
    const k = withSession()
    const [second, third, fourth] = [2, 3, 4].map((id) => k.command(id)[0])
    k.answer(second, 'x'.repeat(1_000))
    k.answer(k.command(5)[0], 'session 12')
    k.answer(k.first, 'x')
    for (const sent of [third, fourth]) k.answer(sent, 'overloaded')
    expect(k.tick(50)).toMatchObject([
      { request: { session: 9, seq: 3, ackedThrough: 2 } },
      { request: { session: 9, seq: 4, ackedThrough: 2 } },
    ])
  })

  it('that expired after an attempt without an answer leave the command indeterminate', () => {
    const k = withSession()
    const [retry] = k.unclear(k.first)
    expect(doneOf(k.answer(retry, 'expired'))).toMatchObject([
      { outcome: { type: 'Indeterminate' } },
    ])
  })
})

describe('retries', () => {
  it('keep the session and sequence number, whatever happened to earlier attempts', () => {
    const k = withSession()
    const [second] = k.unclear(k.first)
    expect(second).toMatchObject({ id: 1, request: { session: 9, seq: 1 } })
    k.tick(250) // no answer within the attempt's time
    const [third] = k.tick(350)
    expect(third).toMatchObject({ id: 1, request: { session: 9, seq: 1 } })
    expect(sentOf(third).attempt).not.toBe(sentOf(second).attempt)
  })

  it('wait longer if there is no answer, up to four times as long, but not after a rejection', () => {
    const k = withSession()
    const waited: number[] = []
    let sent = k.first
    for (let now = 0; waited.length < 5; now += 10) {
      const [next] = k.tick(now)
      if (next === undefined) continue
      waited.push(sentOf(sent).timeoutMs)
      sent = next
    }
    expect(waited).toEqual([100, 200, 400, 400, 400])
    const refused = withSession()
    refused.notLeader(refused.first, null)
    expect(sentOf(refused.tick(50)[0]).timeoutMs).toBe(100)
  })

  it('accept the answer to any attempt, but only one', () => {
    const k = withSession()
    const [second] = k.unclear(k.first)
    expect(doneOf(k.answer(k.first, 'late'))).toEqual([
      { type: 'Done', id: 1, outcome: { type: 'Answer', bytes: bytes('late') } },
    ])
    expect(k.answer(second, 'again')).toEqual([])
    expect(isIdle(k.c)).toBe(true)
  })

  it('follow a hint to the leader at once, but slow down if nodes name each other', () => {
    const k = withSession()
    const asked = sentOf(k.first).to
    const hint = ['n1', 'n2', 'n3'].find((id) => id !== asked) ?? ''
    const [second] = k.notLeader(k.first, hint)
    expect(second).toMatchObject({ to: hint })
    const [third] = k.notLeader(second, asked)
    expect(third).toMatchObject({ to: asked })
    const [fourth] = k.notLeader(third, hint)
    const [fifth] = k.notLeader(fourth, asked)
    expect(k.notLeader(fifth, hint)).toEqual([])
  })

  it('go to another node at once after four lost connections, but not after more or a timeout', () => {
    const k = withSession()
    let sent = k.first
    for (let i = 0; i < 4; i++) {
      const [next] = k.unclear(sent)
      expect(sentOf(next).to).not.toBe(sentOf(sent).to)
      sent = next
    }
    expect(k.unclear(sent)).toEqual([])
    expect(withSession().tick(100)).toEqual([])
  })

  it('without a hint try one node after the other', () => {
    const k = withSession()
    const asked = new Set<string>()
    let sent: ClientEffect | undefined = k.first
    for (let i = 1; i <= 3; i++) {
      asked.add(sentOf(sent).to)
      k.notLeader(sent, null)
      sent = k.tick(100 * i)[0]
    }
    expect(asked).toEqual(new Set(['n1', 'n2', 'n3']))
  })

  it('continue after the machine rejected the command temporarily', () => {
    const k = withSession()
    expect(doneOf(k.answer(k.first, 'overloaded'))).toEqual([])
    expect(k.tick(80)).toMatchObject([{ id: 1, request: { seq: 1 } }])
  })
})

describe('a command whose session is filled by a later response', () => {
  function overtaken() {
    const k = withSession()
    k.answer(k.command(2)[0], 'x'.repeat(1_000))
    return k
  }

  it('takes a new seq if a node reports it as blocked, and acknowledges the old one', () => {
    const k = overtaken()
    k.blocked(k.first)
    expect(k.tick(50)).toMatchObject([{ id: 1, request: { session: 9, seq: 3, ackedThrough: 2 } }])
  })

  it('keeps its seq after a plain rejection, which may be that of an earlier copy', () => {
    const k = overtaken()
    k.answer(k.first, 'overloaded')
    expect(k.tick(50)).toMatchObject([{ id: 1, request: { session: 9, seq: 1 } }])
  })

  it('moves to the new session, and acknowledges nothing there', () => {
    const k = overtaken()
    k.answer(k.command(3)[0], 'session 12')
    k.blocked(k.first)
    expect(k.tick(50)).toMatchObject([{ id: 1, request: { session: 12, seq: 2, ackedThrough: 0 } }])
  })

  it('ignores late rejections of its old seq', () => {
    const k = overtaken()
    k.blocked(k.unclear(k.first)[0])
    const [moved] = k.tick(50)
    expect([...k.blocked(k.first), ...k.answer(k.first, 'expired')]).toEqual([])
    const [again] = k.unclear(moved)
    expect(again).toMatchObject({ request: { session: 9, seq: 3 } })
    expect(doneOf(k.answer(again, 'x'))).toMatchObject([{ id: 1, outcome: { type: 'Answer' } }])
  })
})

describe('at the deadline', () => {
  it('a command that was rejected everywhere has failed', () => {
    const k = client()
    const [opening] = k.command(1, 120)
    const [first] = k.answer(opening, 'session 9')
    k.notLeader(first, null)
    const waiting = k.tick(3)
    expect(waiting).toEqual([])
    k.c.underWay.get(1)!.retryAt = 1_000
    expect(doneOf(k.tick(120))).toMatchObject([{ id: 1, outcome: { type: 'Failed' } }])
  })

  it('a command that the machine rejected is Indeterminate, as another copy may follow', () => {
    const k = client()
    const [opening] = k.command(1, 120)
    const [first] = k.answer(opening, 'session 9')
    k.answer(first, 'overloaded')
    k.c.underWay.get(1)!.retryAt = 1_000
    expect(doneOf(k.tick(120))).toMatchObject([{ id: 1, outcome: { type: 'Indeterminate' } }])
  })

  it('a command without an answer is Indeterminate', () => {
    const k = client()
    const [opening] = k.command(1, 90)
    k.answer(opening, 'session 9')
    expect(doneOf(k.tick(90))).toMatchObject([{ id: 1, outcome: { type: 'Indeterminate' } }])
  })

  it('a command with one unanswered attempt is Indeterminate, even if the last one was rejected', () => {
    const k = client()
    const [opening] = k.command(1, 120)
    const [first] = k.answer(opening, 'session 9')
    const [second] = k.unclear(first)
    k.notLeader(second, null)
    k.c.underWay.get(1)!.retryAt = 1_000
    expect(doneOf(k.tick(120))).toMatchObject([{ outcome: { type: 'Indeterminate' } }])
  })

  it('a late rejection makes its attempt certain', () => {
    const k = client()
    const [opening] = k.command(1, 200)
    const [first] = k.answer(opening, 'session 9')
    k.tick(100) // the attempt times out
    k.notLeader(first, null)
    k.c.underWay.get(1)!.retryAt = 1_000
    expect(doneOf(k.tick(200))).toMatchObject([{ outcome: { type: 'Failed' } }])
  })

  it('a query has failed, because it changes nothing', () => {
    const k = client()
    k.query(1, 50)
    expect(doneOf(k.tick(50))).toMatchObject([{ outcome: { type: 'Failed' } }])
  })

  it('an abandoned command is acknowledged, so that a delayed copy is rejected', () => {
    const k = client()
    const [opening] = k.command(1, 50)
    k.answer(opening, 'session 9')
    k.tick(50)
    expect(k.command(2)).toMatchObject([{ request: { seq: 2, ackedThrough: 1 } }])
  })
})

describe('a large response', () => {
  const LARGE = 'x'.repeat(1024 * 1024 + 1)
  const dueOf = (effects) => doneOf(effects).map((e) => e.unacknowledged)
  const acknowledge = (k) =>
    k.step({ type: 'Command', id: 99, command: bytes('a'), deadline: 10_000, acknowledges: 9 })

  it('is acknowledged once the earlier commands have ended', () => {
    const k = withSession()
    expect(dueOf(k.answer(k.command(2)[0], LARGE))).toEqual([undefined])
    expect(dueOf(k.answer(k.first, 'x'))).toEqual([9])
    const [sent] = acknowledge(k)
    expect(sent.request).toMatchObject({ session: 9, seq: 3, ackedThrough: 2 })
    expect(dueOf(k.answer(sent, 'x'))).toEqual([undefined])
  })

  it('is acknowledged in its own session, if the client has abandoned that', () => {
    const k = withSession()
    k.answer(k.command(2)[0], LARGE)
    k.answer(k.command(3)[0], 'session 10')
    expect(dueOf(k.answer(k.first, 'x'))).toEqual([9])
    const [{ request }] = acknowledge(k)
    expect([request.session, request.seq - request.ackedThrough]).toEqual([9, 1])
    expect(request.ackedThrough).toBeGreaterThanOrEqual(2)
  })
})

describe('limits', () => {
  it('apply to the commands in progress and to those that wait; more are rejected', () => {
    const k = withSession({ inflightMax: 2, queuedMax: 1 })
    expect(k.command(2)).toHaveLength(1)
    expect(k.command(3)).toEqual([])
    expect(k.command(4)).toMatchObject([{ type: 'Done', outcome: { type: 'Failed' } }])
    expect(k.answer(k.first, 'x')).toMatchObject([{ type: 'Done', id: 1 }, { id: 3 }])
  })
})

describe('a backlog', () => {
  const MIB = 1024 * 1024
  const large = (k, id, deadline = 10_000) =>
    k.step({ type: 'Command', id, command: new Uint8Array(MIB), deadline })
  const sentIds = (effects) => effects.filter((e) => e.type !== 'Done').map((e) => e.id)
  const shedIds = (effects) =>
    doneOf(effects)
      .filter(({ outcome }) => outcome.type === 'Failed' && outcome.reason === QUEUE_FULL)
      .map((e) => e.id)

  /** Commands 2 to 9 are in flight, with 1 MiB each. Command 2 times out at 5,000. */
  function uploading() {
    const session = { ...client().c.options.session, answersMax: 1_000 }
    const k = withSession({ inflightMax: 64, attemptTimeoutMs: 60_000, session })
    const sent = large(k, 2, 5_000)
    k.tick(4_900)
    for (let id = 3; id <= 9; id++) sent.push(...large(k, id))
    k.answer(k.first, 'x')
    return { ...k, sent }
  }

  it('is sent at once and in order until a command times out', () => {
    expect(sentIds(uploading().sent)).toEqual([2, 3, 4, 5, 6, 7, 8, 9])
  })

  it('of large commands then waits for a window, until the timeouts have ended', () => {
    const k = uploading()
    k.tick(5_000)
    expect([10, 11, 12].flatMap((id) => large(k, id))).toEqual([])
    expect(sentIds([...k.command(20), ...k.query(21)])).toEqual([20, 21])
    expect(sentIds(large(k, 22, 7_000))).toEqual([22])
    k.tick(5_500)
    expect(k.sent.slice(1, 4).flatMap((one) => sentIds(k.answer(one, 'x')))).toEqual([10])
    expect(sentIds(k.tick(6_000))).toEqual([11, 12])
  })

  it('of queries does not use the window', () => {
    const k = uploading()
    k.tick(5_000)
    for (let id = 10; id < 20; id++)
      k.step({ type: 'Query', id, query: new Uint8Array(MIB), deadline: 6_000 })
    expect(sentIds(large(k, 20, 6_000))).toEqual([20])
  })

  /** Commands 2 and 3 are in flight, and 2 times out at 5,000. Operations 4 to 9 wait. */
  function backlogged() {
    const session = { ...client().c.options.session, answersMax: 1_000 }
    const k = withSession({ inflightMax: 2, queuedMax: 8, attemptTimeoutMs: 60_000, session })
    k.answer(k.first, 'x')
    k.command(2, 5_000)
    const [third] = k.command(3, 6_000)
    k.tick(1_000)
    k.command(4, 5_700)
    for (const id of [5, 6]) k.command(id, 6_000)
    k.query(7, 6_000)
    k.command(8, 8_500)
    k.tick(4_000)
    k.command(9, 9_000)
    k.tick(4_900)
    return { ...k, third }
  }

  it('loses its stale commands when timeouts continue while others succeed', () => {
    const k = backlogged()
    expect(sentIds(k.answer(k.third, 'x'))).toEqual([4])
    expect(shedIds(k.tick(5_000))).toEqual([])
    const effects = k.tick(5_700)
    // Command 5 may be executed, 7 is a query, and 8 and 9 have enough time.
    expect(shedIds(effects)).toEqual([6])
    expect(sentIds(effects)).toEqual([7])
    expect(shedIds(k.tick(6_200))).toEqual([8])
    // Nothing has been rejected for a second.
    for (const id of [10, 11]) k.command(id, 7_300)
    expect(shedIds(k.tick(7_250))).toEqual([])
  })

  it('is kept if it drains after a timeout', () => {
    const k = backlogged()
    const effects = [...k.answer(k.third, 'x'), ...k.tick(5_000)]
    for (const one of effects) if (one.type !== 'Done') effects.push(...k.answer(one, 'x'))
    expect(sentIds(effects)).toEqual([4, 5, 6, 7, 8, 9])
  })

  it('is kept through an outage', () => {
    const k = backlogged()
    const effects = k.tick(5_000)
    expect(shedIds([...effects, ...k.answer(k.third, 'x'), ...k.tick(5_010)])).toEqual([])
  })

  it('is needed for shedding: a timeout alone ends no other command', () => {
    const k = withSession({ attemptTimeoutMs: 60_000, backoffMsMin: 400, backoffMsMax: 400 })
    k.answer(k.first, 'x')
    k.command(2, 100)
    k.notLeader(k.command(3, 120)[0], null)
    expect(doneOf(k.tick(100)).map((e) => e.id)).toEqual([2])
  })
})
