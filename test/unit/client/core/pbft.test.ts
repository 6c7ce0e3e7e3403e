/** A client that accepts what f+1 replicas agree on, with one faulty replica of four, or two of seven. */
import { describe, expect, it } from 'vitest'
import { SESSION_CODEC } from '../../../../src/client/sessions.js'
import {
  newPbftClient,
  type PbftClientEffect,
  type PbftClientInput,
  type PbftClientOptions,
} from '../../../../src/consensus/client/pbft-state.js'
import { believedPrimary, stepPbftClient } from '../../../../src/consensus/client/pbft-step.js'
import type { Request } from '../../../../src/consensus/contract.js'
import { decodeAnswer, encodeAnswer, encodeOk } from '../../../../src/machine/answers.js'

const text = (s: string) => new TextEncoder().encode(s)
const show = (bytes: Uint8Array) => new TextDecoder().decode(bytes)

class Bench {
  readonly client
  readonly sent: { to: string | null; request: Request }[] = []
  readonly done = new Map<number, { type: string; text: string }>()
  readonly effects: PbftClientEffect[] = []
  forgotten = 0
  now = 1_000

  constructor(n = 4, extra: Partial<PbftClientOptions> = {}) {
    this.client = newPbftClient({
      replicas: Array.from({ length: n }, (_, i) => `n${n - i}`),
      seed: 7,
      inflightMax: 512,
      queuedMax: 100,
      primaryMs: 500,
      againMsMin: 500,
      againMsMax: 2_000,
      session: {
        openCommand: new Uint8Array(0),
        idleMsMax: 60_000,
        answersMax: 8,
        answerBytesMax: 1_000,
        opened: (bytes) => {
          const answer = decodeAnswer(bytes)
          return answer?.type === 'SessionOpened' ? answer.session : null
        },
        refused: (bytes) => {
          const type = decodeAnswer(bytes)?.type
          return type === 'SessionExpired' ? 'expired' : type === 'Overloaded' ? 'overloaded' : null
        },
      },
      ...extra,
    })
    this.feed({ type: 'Tick', now: this.now })
  }

  feed(input: PbftClientInput): PbftClientEffect[] {
    const effects = stepPbftClient(this.client, input)
    this.effects.push(...effects)
    for (const effect of effects) {
      if (effect.type === 'Send') this.sent.push(effect)
      if (effect.type === 'Forget') this.forgotten++
      if (effect.type !== 'Done') continue
      expect(this.done.has(effect.id)).toBe(false)
      const { outcome } = effect
      const said = 'bytes' in outcome ? show(outcome.bytes.subarray(1)) : outcome.reason
      this.done.set(effect.id, { type: outcome.type, text: said })
    }
    return effects
  }

  later(ms: number): void {
    this.now += ms
    this.feed({ type: 'Tick', now: this.now })
  }

  command(id: number, payload = `c${id}`, ms = 60_000): Request {
    const input = { id, payload: text(payload), deadline: this.now + ms }
    this.feed({ type: 'Command', ...input })
    return this.sent.at(-1)!.request
  }

  reply(replica: string, of: { session: number; seq: number }, answer: Uint8Array, view = 0): void {
    this.feed({ type: 'Reply', replica, view, session: of.session, seq: of.seq, answer })
  }

  ok(replica: string, of: { session: number; seq: number }, result: string, view = 0): void {
    this.reply(replica, of, encodeOk(text(result)), view)
  }

  /** Opens the session and sends the first command. */
  opened(session = 5): this {
    this.command(1, 'c1')
    const { request } = this.sent[0]!
    expect(request.session).toBe(0)
    const answer = encodeAnswer({ type: 'SessionOpened', session })
    for (let i = 1; i <= this.client.faultyMax + 1; i++) this.reply(`n${i}`, request, answer)
    return this
  }

  get last(): { to: string | null; request: Request } {
    return this.sent.at(-1)!
  }
}

describe('accepted answers', () => {
  it('need f+1 replicas that agree, and not one fewer', () => {
    const b = new Bench().opened()
    const { request } = b.last
    b.ok('n2', request, 'yes')
    expect(b.done.size).toBe(0)
    b.ok('n3', request, 'yes')
    expect(b.done.get(1)).toEqual({ type: 'Answer', text: 'yes' })
    const seven = new Bench(7).opened()
    for (const id of ['n1', 'n2']) seven.ok(id, seven.last.request, 'yes')
    expect(seven.done.size).toBe(0)
    seven.ok('n7', seven.last.request, 'yes')
    expect(seven.done.size).toBe(1)
  })

  it('2: count each replica once, however often it answers', () => {
    const b = new Bench().opened()
    for (let i = 0; i < 10; i++) b.ok('n4', b.last.request, 'lie')
    expect(b.done.size).toBe(0)
  })

  it('never come from an unknown replica, whatever names it uses', () => {
    const b = new Bench().opened()
    for (const id of ['n5', 'n6', 'N1', '']) b.ok(id, b.last.request, 'lie', 9)
    expect(b.done.size).toBe(0)
    expect(believedPrimary(b.client)).toBe('n1')
  })

  it('are not affected by a wrong result, whether it comes first, last or in between', () => {
    for (const order of [
      ['n4', 'n1', 'n2'],
      ['n1', 'n4', 'n2'],
    ]) {
      const b = new Bench().opened()
      const { request } = b.last
      for (const id of order) b.ok(id, request, id === 'n4' ? 'lie' : 'truth')
      expect(b.done.get(1)).toEqual({ type: 'Answer', text: 'truth' })
      b.ok('n4', request, 'lie')
      expect(b.done.size).toBe(1)
    }
  })

  it('count only the latest vote of a replica that changes its answer', () => {
    const b = new Bench().opened()
    const { request } = b.last
    b.ok('n4', request, 'a')
    b.ok('n4', request, 'b')
    b.ok('n1', request, 'a')
    expect(b.done.size).toBe(0)
    b.ok('n2', request, 'a')
    expect(b.done.get(1)).toEqual({ type: 'Answer', text: 'a' })
  })

  it('to an old request do not count for the current one', () => {
    const b = new Bench().opened()
    const first = b.last.request
    for (const id of ['n1', 'n2']) b.ok(id, first, 'one')
    const second = b.command(2)
    expect(second.seq).not.toBe(first.seq)
    for (const id of ['n1', 'n2', 'n3']) b.ok(id, first, 'one')
    for (const id of ['n1', 'n2', 'n3']) b.ok(id, { session: 4, seq: second.seq }, 'one')
    expect(b.done.has(2)).toBe(false)
    for (const id of ['n1', 'n2']) b.ok(id, second, 'two')
    expect(b.done.get(2)).toEqual({ type: 'Answer', text: 'two' })
  })

  it('for an opened session need f+1 replicas too', () => {
    const b = new Bench()
    b.command(1)
    const { request } = b.last
    b.reply('n4', request, encodeAnswer({ type: 'SessionOpened', session: 99 }))
    expect(b.sent).toHaveLength(1)
    for (const id of ['n2', 'n1'])
      b.reply(id, request, encodeAnswer({ type: 'SessionOpened', session: 5 }))
    expect(b.last.request).toMatchObject({ session: 5, seq: 1 })
  })
})

describe('receivers', () => {
  it('of a session request are all replicas; of a command first the primary, and all after its timeout', () => {
    const b = new Bench().opened()
    expect(b.sent.map(({ to }) => to)).toEqual([null, 'n1'])
    b.later(499)
    expect(b.sent).toHaveLength(2)
    b.later(1)
    expect(b.last.to).toBeNull()
    const before = b.sent.length
    b.later(500)
    b.later(1_000)
    b.later(2_000)
    b.later(1_999)
    expect(b.sent.length - before).toBe(3)
    // The bytes must not change: a client that signs one request twice could have it executed twice.
    const asked = b.sent.slice(1).map(({ request }) => request)
    for (const request of asked) expect(request).toBe(asked[0])
  })

  it("are all replicas after half of the time if the deadline is before the primary's timeout", () => {
    const b = new Bench(4, { primaryMs: 5_000 }).opened()
    b.command(2, 'hurried', 800)
    expect(b.last.to).toBe('n1')
    b.later(399)
    expect(b.last.to).toBe('n1')
    b.later(1)
    expect(b.last.to).toBeNull()
    expect(show(b.last.request.command)).toBe('hurried')
  })

  it('are all replicas sooner after a rejection, which may be false, and nothing else changes', () => {
    const b = new Bench(4, { primaryMs: 5_000 }).opened()
    const { session, seq } = b.last.request
    b.feed({ type: 'Refused', session, seq, told: true })
    b.later(500)
    expect(b.last.to).toBeNull()
    expect(b.done.size).toBe(0)
  })

  it('are all replicas at once when the connection to the primary is lost, but only once', () => {
    const b = new Bench().opened()
    const { session, seq } = b.last.request
    const lose = (replica: string) => {
      b.feed({ type: 'Refused', session, seq, told: true, replica, isLost: true })
      return b.last
    }
    expect(lose('n2').to).toBe('n1')
    const again = lose('n1')
    expect(again.to).toBeNull()
    expect(lose('n1')).toBe(again)
  })

  it('follow the view that f+1 replicas report, never one that a single replica claims', () => {
    const b = new Bench().opened()
    b.ok('n4', b.last.request, 'lie', 1_000_001)
    expect(believedPrimary(b.client)).toBe('n1')
    b.ok('n2', b.last.request, 'yes', 2)
    expect(believedPrimary(b.client)).toBe('n3')
    b.ok('n3', b.last.request, 'yes', 6)
    expect(believedPrimary(b.client)).toBe('n3')
    b.command(2)
    expect(b.last.to).toBe('n3')
    // An old view in a later reply has no effect.
    b.ok('n2', b.last.request, 'x', 0)
    expect(believedPrimary(b.client)).toBe('n3')
  })

  it('of queries get them to order: read-only requests have their own sequence numbers', () => {
    const b = new Bench().opened()
    for (const id of ['n1', 'n2']) b.ok(id, b.last.request, 'done')
    b.feed({ type: 'Query', id: 2, payload: text('q'), deadline: b.now + 1_000 })
    const { request } = b.last
    expect(request).toMatchObject({ readOnly: true, session: 5, seq: 2, ackedThrough: 1 })
    b.ok('n4', request, 'old')
    b.ok('n1', request, 'new')
    b.ok('n2', request, 'new')
    expect(b.done.get(2)).toEqual({ type: 'Answer', text: 'new' })
  })
})

describe('results', () => {
  it('without any answers are Indeterminate for a command and a failure for a query', () => {
    const b = new Bench().opened()
    b.feed({ type: 'Query', id: 2, payload: text('q'), deadline: b.now + 60_000 })
    b.later(60_000)
    expect(b.done.get(1)?.type).toBe('Indeterminate')
    expect(b.done.get(2)?.type).toBe('Failed')
  })

  it('are a failure if no replica was reached, and Indeterminate if one may have been', () => {
    const b = new Bench().opened()
    const { session, seq } = b.last.request
    b.feed({ type: 'Refused', session, seq, told: false })
    const second = b.command(2)
    b.feed({ type: 'Refused', session, seq: second.seq, told: false })
    b.later(500)
    expect(b.last.to).toBeNull()
    b.feed({ type: 'Refused', session, seq, told: false })
    b.later(60_000)
    expect(b.done.get(1)?.type).toBe('Failed')
    expect(b.done.get(2)?.type).toBe('Indeterminate')
  })

  it('stay Indeterminate even if all replicas reject', () => {
    const b = new Bench().opened()
    const { session, seq } = b.last.request
    for (let i = 0; i < 4; i++) b.feed({ type: 'Refused', session, seq, told: true })
    b.later(60_000)
    expect(b.done.get(1)?.type).toBe('Indeterminate')
  })

  it('of a full session are not final, because the next attempt may find space', () => {
    const b = new Bench().opened()
    const { request } = b.last
    for (const id of ['n1', 'n2']) b.reply(id, request, encodeAnswer({ type: 'Overloaded' }))
    expect(b.done.size).toBe(0)
    b.later(500)
    expect(b.last.request).toBe(request)
    for (const id of ['n1', 'n2']) b.ok(id, request, 'yes')
    expect(b.done.get(1)).toEqual({ type: 'Answer', text: 'yes' })
  })

  it('received meanwhile are acknowledged by the next attempt, or the session would stay full', () => {
    const b = new Bench().opened()
    const first = b.last.request
    const second = b.command(2)
    for (const id of ['n1', 'n2']) b.reply(id, second, encodeAnswer({ type: 'Overloaded' }))
    for (const id of ['n1', 'n2']) b.ok(id, first, 'large')
    b.later(500)
    const forgotten = { type: 'Forget', session: 5, seq: second.seq }
    expect(b.last).toMatchObject({ to: 'n1', request: { ...second, ackedThrough: first.seq } })
    expect(b.effects).toContainEqual(forgotten)
    for (const id of ['n1', 'n2']) b.ok(id, second, 'yes')
    expect(b.done.get(2)).toEqual({ type: 'Answer', text: 'yes' })
  })

  it('of a replaced session are acknowledged by the next attempt in that session', () => {
    const b = new Bench().opened()
    const first = b.last.request
    const [second, third] = [b.command(2), b.command(3)]
    for (const id of ['n1', 'n2']) b.ok(id, second, 'x'.repeat(1_000))
    expect(b.command(4).session).toBe(0)
    for (const id of ['n1', 'n2']) b.ok(id, first, 'yes')
    for (const id of ['n1', 'n2']) b.reply(id, third, encodeAnswer({ type: 'Overloaded' }))
    b.later(500)
    expect(b.last.request).toEqual({ ...third, ackedThrough: second.seq })
  })

  it('of an expired session, confirmed by f+1, are Indeterminate, because it may have been ordered twice', () => {
    for (const twice of [false, true]) {
      const b = new Bench().opened()
      const { request } = b.last
      if (twice) b.later(500)
      const expired = encodeAnswer({ type: 'SessionExpired' })
      b.reply('n4', request, expired)
      expect(b.done.size).toBe(0)
      b.reply('n1', request, expired)
      expect(b.done.get(1)?.type).toBe('Indeterminate')
      b.command(2)
      expect(b.last.request.session).toBe(0)
    }
  })

  it('are received in a new session before the old one can expire, after half of the time without activity', () => {
    const b = new Bench().opened()
    const { request } = b.last
    for (const id of ['n1', 'n2']) b.ok(id, request, 'yes')
    b.later(29_999)
    expect(b.command(2).session).toBe(request.session)
    b.later(100)
    for (const id of ['n1', 'n2']) b.ok(id, b.last.request, 'yes')
    // The time counts from when the request was sent.
    b.later(29_900)
    expect(b.command(3).session).toBe(0)
  })

  it('are received in a new session if one lost request prevents the acknowledgement of too many answers', () => {
    const b = new Bench().opened()
    const lost = b.last.request
    for (let seq = 2; seq <= 8; seq++) {
      const request = b.command(seq)
      for (const id of ['n1', 'n2']) b.ok(id, request, 'yes')
    }
    expect(b.command(9).session).toBe(0)
    // Requests in progress end in the session in which they were sent.
    for (const id of ['n1', 'n2']) b.ok(id, lost, 'at last')
    expect(b.done.get(1)).toEqual({ type: 'Answer', text: 'at last' })
  })

  it('of queries do not keep a session alive, because they leave no trace in it', () => {
    const b = new Bench().opened()
    for (const id of ['n1', 'n2']) b.ok(id, b.last.request, 'yes')
    b.later(29_000)
    b.feed({ type: 'Query', id: 2, payload: text('q'), deadline: b.now + 5_000 })
    for (const id of ['n1', 'n2']) b.ok(id, b.last.request, 'read')
    expect(b.done.get(2)).toEqual({ type: 'Answer', text: 'read' })
    b.later(1_000)
    expect(b.command(3).session).toBe(0)
  })

  it('are acknowledged without gaps and then forgotten', () => {
    const b = new Bench().opened()
    const requests = [b.last.request, b.command(2), b.command(3)]
    for (const id of ['n1', 'n2']) b.ok(id, requests[2]!, 'three')
    expect(b.command(4).ackedThrough).toBe(0)
    for (const id of ['n1', 'n2']) b.ok(id, requests[0]!, 'one')
    expect(b.command(5).ackedThrough).toBe(1)
    for (const id of ['n1', 'n2']) b.ok(id, requests[1]!, 'two')
    expect(b.command(6).ackedThrough).toBe(3)
    // The opening of the session and the three commands.
    expect(b.forgotten).toBe(4)
    expect(b.client.byNumber.size).toBe(3)
  })

  it('are a rejection if too many requests wait', () => {
    const b = new Bench(4, { queuedMax: 2 })
    for (const id of [1, 2, 3]) b.command(id)
    expect(b.done.get(3)).toEqual({ type: 'Failed', text: 'too many queued operations' })
    expect(b.done.size).toBe(1)
  })
})

describe('a query', () => {
  const unordered = () => new Bench(4, { unorderedMs: 100 }).opened()
  const ask = (b: Bench, id: number) => {
    b.feed({ type: 'Query', id, payload: text('q'), deadline: b.now + 60_000 })
    const { session, seq } = b.last.request
    return (replica: string, result: string, readEpoch = 0) =>
      b.feed({
        type: 'Reply',
        replica,
        view: 0,
        session,
        seq,
        answer: encodeOk(text(result)),
        readEpoch,
      })
  }
  const isUnordered = (b: Bench) => 'unordered' in b.last

  it('is answered by Q replicas that agree without ordering, and not by fewer', () => {
    const b = unordered()
    const answer = ask(b, 2)
    expect(b.last).toMatchObject({ to: null, unordered: true })
    for (const id of ['n1', 'n2', 'n2', 'n9']) answer(id, 'yes')
    answer('n3', 'no')
    expect(b.done.has(2)).toBe(false)
    answer('n4', 'yes')
    expect(b.done.get(2)).toEqual({ type: 'Answer', text: 'yes' })
  })

  it('does not count answers of another epoch', () => {
    const b = unordered()
    const answer = ask(b, 2)
    for (const id of ['n1', 'n2']) answer(id, 'yes')
    answer('n3', 'yes', 1)
    expect(b.done.has(2)).toBe(false)
  })

  it('does not count answers from before a change of the replicas', () => {
    const b = unordered()
    const answer = ask(b, 2)
    for (const id of ['n1', 'n2']) answer(id, 'yes')
    b.feed({ type: 'Epoch', epoch: 1, replicas: ['n1', 'n2', 'n3', 'n4'], changed: ['n1'] })
    answer('n3', 'yes', 1)
    expect(b.done.has(2)).toBe(false)
  })

  it('is ordered as soon as Q cannot agree, and then needs f+1 new replies', () => {
    const b = unordered()
    const answer = ask(b, 2)
    const { session, seq } = b.last.request
    answer('n1', 'old')
    answer('n2', 'new')
    expect(isUnordered(b)).toBe(true)
    b.feed({ type: 'Refused', session, seq, told: true, replica: 'n3' })
    expect(b.last).toMatchObject({ to: 'n1', request: { seq, readOnly: true } })
    b.ok('n4', b.last.request, 'old')
    expect(b.done.has(2)).toBe(false)
    b.ok('n1', b.last.request, 'old')
    expect(b.done.has(2)).toBe(true)
  })

  it('is ordered after its time, and at once more often after each such failure in a row', () => {
    const b = unordered()
    const tried = Array.from({ length: 8 }, (_, i) => {
      ask(b, i + 2)
      const was = isUnordered(b)
      b.later(100)
      for (const id of ['n1', 'n2']) b.ok(id, b.last.request, 'yes')
      return was ? 1 : 0
    })
    expect(tried).toEqual([1, 1, 0, 1, 0, 0, 0, 1])
  })
})

describe('a later epoch', () => {
  const replicas = ['n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8']

  it('needs f+1 of its own replicas, and has what is under way sent to them', () => {
    const b = new Bench().opened()
    const { request } = b.last
    b.ok('n1', request, 'yes')
    b.feed({ type: 'Epoch', epoch: 5, replicas, changed: ['n1', 'n5', 'n6', 'n7', 'n8'] })
    expect(b.last).toMatchObject({ to: null, request })
    for (const id of ['n1', 'n2', 'n8']) b.ok(id, request, 'yes')
    expect(b.done.size).toBe(0)
    b.ok('n5', request, 'yes')
    expect(b.done.size).toBe(1)
    expect(believedPrimary(b.client)).toBe(replicas[5_000_000 % 7])
  })
})

describe('a request in a queue', () => {
  /** Completes one of 40 requests every 200 ms. Returns when the request `seq` is first broadcast. */
  function broadcastAfterMs(seq: number, firstCompleted: number, view = 0): number | null {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    // As after a fast period, so that all are sent at once.
    b.client.window.bytes = 1024 * 1024
    for (let id = 2; id <= 40; id++) b.command(id)
    for (let step = 0; step < 30; step++) {
      b.later(200)
      if (b.sent.some(({ to, request }) => to === null && request.seq === seq))
        return 200 * (step + 1)
      for (const replica of ['n1', 'n2'])
        b.ok(replica, { session: 5, seq: firstCompleted + step }, '', view)
    }
    return null
  }

  it('waits in the client behind 16 others at first, however small they are', () => {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    for (let id = 2; id <= 40; id++) b.command(id)
    expect(b.last.request.seq).toBe(16)
  })

  it('waits for the next response while the primary is slow, to share a signature', () => {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    Object.assign(b.client.window, { bytes: 1024 * 1024, baseMs: 10 })
    const complete = (seq: number) => {
      for (const replica of ['n1', 'n2']) b.ok(replica, { session: 5, seq }, '')
    }
    for (let id = 2; id <= 20; id++) b.command(id)
    b.later(300)
    complete(1)
    b.later(25)
    for (let id = 21; id <= 25; id++) b.command(id)
    expect(b.last.request.seq).toBe(20)
    complete(2)
    expect(b.last.request.seq).toBe(25)
  })

  it('waits for up to 0.5 s while the primary does not respond, however few are in flight', () => {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    b.later(300)
    for (let id = 2; id <= 5; id++) b.command(id)
    b.later(100)
    expect(b.client.underWay.size).toBe(1)
    b.later(100)
    expect(b.client.underWay.size).toBe(5)
  })

  it('is one of 16 in flight even if a faulty primary responds slowly', () => {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    b.client.window.baseMs = 10
    for (let id = 2; id <= 40; id++) b.command(id)
    b.later(4_000)
    for (let seq = 1; seq <= 16; seq++)
      for (const replica of ['n1', 'n2']) b.ok(replica, { session: 5, seq }, '')
    expect(b.client.underWay.size).toBeGreaterThanOrEqual(16)
  })

  it('is not broadcast behind one that was, for a quarter of its timeout', () => {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    b.command(2, 'second', 5_000)
    const isBroadcast = (seq: number) =>
      b.sent.some(({ to, request }) => to === null && request.seq === seq)
    b.later(1_200)
    expect([1, 2].map(isBroadcast)).toEqual([true, false])
    b.later(100)
    expect(isBroadcast(2)).toBe(true)
  })

  it('is not broadcast while earlier requests complete', () => {
    expect(broadcastAfterMs(20, 1)).toBeNull()
  })

  it('is broadcast after ten times primaryMs if the primary trickles replies', () => {
    expect(broadcastAfterMs(40, 1)).toBe(5_000)
  })

  it('is broadcast without delay if only later requests complete', () => {
    expect(broadcastAfterMs(1, 2)).toBe(600)
  })

  it('is broadcast without delay after a view change', () => {
    expect(broadcastAfterMs(40, 1, 1)).toBe(600)
  })
})

describe('a backlog of commands', () => {
  const LARGE = 'x'.repeat(100_000)
  function backlogged(count: number): Bench {
    const b = new Bench(4, { session: SESSION_CODEC }).opened()
    for (let id = 2; id <= count; id++) b.command(id, LARGE, 5_000)
    return b
  }
  const inFlight = (b: Bench) => [...b.client.underWay.keys()]
  /** Executes the oldest request every 200 ms, until none is left. Returns the kinds of outcomes. */
  function drain(b: Bench): string[] {
    for (const { request } of b.client.underWay.values()) {
      b.later(200)
      for (const replica of ['n1', 'n2']) b.ok(replica, request!, 'ok')
    }
    return [...b.done.values()].map(({ type }) => type)
  }

  it('waits in the client, in its order', () => {
    const b = backlogged(4)
    b.command(5, 'small')
    expect(inFlight(b)).toEqual([1, 2])
    drain(b)
    expect([...b.done.keys()]).toEqual([1, 2, 3, 4, 5])
  })

  it('lets queries and urgent commands pass', () => {
    const b = backlogged(4)
    const call = { payload: text('x'), deadline: b.now + 5_000 }
    b.feed({ type: 'Query', id: 5, ...call })
    b.feed({ type: 'Command', id: 6, isUrgent: true, ...call })
    expect(inFlight(b)).toEqual([1, 2, 5, 6])
  })

  it('succeeds if it fits into the timeout, also beside a command with a short one', () => {
    const b = backlogged(20)
    b.command(21, 'hurried', 2_500)
    expect(drain(b).filter((type) => type !== 'Answer')).toEqual(['Failed'])
  })

  it('rejects what does not fit before it is sent', () => {
    const outcomes = drain(backlogged(60))
    expect(new Set(outcomes)).toEqual(new Set(['Answer', 'Failed']))
    expect(outcomes.filter((type) => type === 'Answer').length).toBeGreaterThanOrEqual(20)
  })

  it('of small commands lets urgent ones go first, and sends none too late', () => {
    const b = new Bench(4, { session: SESSION_CODEC, inflightMax: 2 }).opened()
    for (let id = 2; id <= 60; id++) b.command(id, 'small', 5_000)
    b.feed({ type: 'Command', id: 61, isUrgent: true, payload: text('x'), deadline: b.now + 5_000 })
    expect(new Set(drain(b))).toEqual(new Set(['Answer', 'Failed']))
    expect([...b.done.keys()].slice(0, 4)).toEqual([1, 2, 61, 3])
  })

  it('is not judged by the latency before a pause', () => {
    const b = backlogged(1)
    b.later(1_500)
    drain(b)
    b.later(10_000)
    for (let id = 2; id <= 5; id++) b.command(id, LARGE, 2_000)
    expect(drain(b)).toEqual(Array(5).fill('Answer'))
  })

  it('outlasts an outage', () => {
    const b = backlogged(4)
    for (let i = 0; i < 20; i++) b.later(200)
    expect(drain(b)).toEqual(Array(4).fill('Answer'))
  })
})
