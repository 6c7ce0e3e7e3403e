import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeFeatures } from '../../../src/consensus/features.js'
import { type Answer, decodeAnswer, encodeAnswer } from '../../../src/machine/answers.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { Sessions } from '../../../src/machine/sessions.js'
import { piecesOf } from '../../support/snapshot.js'
import { Counter } from './counter.js'
import { b } from './helpers.js'

function start() {
  const counter = new Counter()
  const machine = new SessionMachine(counter)
  let index = 0
  const apply = (requests: Request[], time = 0): Answer[] =>
    machine.applyEntry({ index: ++index, time, requests }).map((bytes) => {
      const answer = decodeAnswer(bytes)
      if (answer === null) throw new Error('no answer')
      return answer
    })
  const open = (time = 0): number => {
    const [answer] = apply([{ session: 0, seq: 99, ackedThrough: 0, command: b('') }], time)
    return answer?.type === 'SessionOpened' ? answer.session : -1
  }
  const ask = (session: number, seq: number, ackedThrough = 0, time = 0): string => {
    const [answer] = apply([{ session, seq, ackedThrough, command: b(`c${seq}`) }], time)
    return answer?.type === 'Ok' ? Buffer.from(answer.result).toString().trim() : `${answer?.type}`
  }
  return { counter, machine, apply, open, ask }
}

describe('ordered reads', () => {
  test('are answered in their order and change nothing', () => {
    const { counter, machine, apply, open, ask } = start()
    const s = open()
    const read = { session: 0, seq: 5, ackedThrough: 0, command: b(''), readOnly: true }
    ask(s, 1)
    const before = machine.fullHash()
    const command = { session: s, seq: 2, ackedThrough: 0, command: b('x') }
    const answers = apply([read, read])
    expect(answers).toEqual([1, 1].map(() => ({ type: 'Ok', result: b('1') })))
    expect(machine.fullHash()).toBe(before)
    expect(machine.sessionCount).toBe(1)
    expect(apply([command, read]).at(-1)).toEqual({ type: 'Ok', result: b('2') })
    expect(counter.executed).toHaveLength(2)
  })
})

describe('exactly once', () => {
  test('a session id is the position of the request that opened it, and is never reused', () => {
    const { open, ask } = start()
    expect(open()).toBe(1)
    expect(ask(1, 1)).toBe('1')
    expect(ask(7, 1)).toBe('SessionExpired')
    expect(open()).toBe(4)
  })

  test('20: a known sequence number gets the stored answer', () => {
    const { counter, machine, open, ask } = start()
    const s = open()
    expect(ask(s, 1)).toBe('1')
    expect(ask(s, 1)).toBe('1')
    expect(counter.count).toBe(1)
    expect(decodeAnswer(machine.storedAnswer({ session: s, seq: 1 })!)).toEqual({
      type: 'Ok',
      result: b('1'),
    })
    expect(machine.storedAnswer({ session: s, seq: 2 })).toBeNull()
  })

  test('pipelining: 1 to 5 are lost with a leader, 6 to 10 are executed, and repeating 1 to 5 executes them once', () => {
    const { counter, open, ask } = start()
    const s = open()
    for (let seq = 6; seq <= 10; seq++) expect(ask(s, seq)).toBe(String(seq - 5))
    for (let seq = 1; seq <= 5; seq++) expect(ask(s, seq)).toBe(String(seq + 5))
    for (let seq = 1; seq <= 10; seq++) ask(s, seq)
    expect(counter.count).toBe(10)
    expect(counter.executed).toEqual(['c6', 'c7', 'c8', 'c9', 'c10', 'c1', 'c2', 'c3', 'c4', 'c5'])
  })

  test('the same request twice in an entry is executed once', () => {
    const { counter, apply, open } = start()
    const s = open()
    const request = { session: s, seq: 1, ackedThrough: 0, command: b('c') }
    const answers = apply([request, request])
    expect(answers[0]).toEqual(answers[1])
    expect(counter.count).toBe(1)
  })

  test('of two payloads with the same sequence number the first one is executed', () => {
    const { counter, apply, open } = start()
    const s = open()
    apply([{ session: s, seq: 1, ackedThrough: 0, command: b('first') }])
    apply([{ session: s, seq: 1, ackedThrough: 0, command: b('second') }])
    expect(counter.executed).toEqual(['first'])
  })

  test('acknowledged requests are forgotten and never executed again', () => {
    const { counter, machine, open, ask } = start()
    const s = open()
    for (let seq = 1; seq <= 5; seq++) ask(s, seq)
    expect(ask(s, 6, 3)).toBe('6')
    expect(machine.storedAnswer({ session: s, seq: 3 })).toBeNull()
    expect(machine.storedAnswer({ session: s, seq: 4 })).not.toBeNull()
    expect(ask(s, 3)).toBe('SessionExpired')
    expect(ask(s, 2, 0)).toBe('SessionExpired')
    expect(ask(s, 4, 0)).toBe('4')
    expect(counter.count).toBe(6)
  })

  test('an acknowledgement can skip many sequence numbers', () => {
    const { counter, machine, open, ask } = start()
    const s = open()
    ask(s, 1)
    ask(s, 2)
    expect(ask(s, 2 ** 52 + 1, 2 ** 52)).toBe('3')
    expect(machine.storedAnswer({ session: s, seq: 1 })).toBeNull()
    expect(ask(s, 2 ** 52)).toBe('SessionExpired')
    expect(counter.count).toBe(3)
  })

  test('with 1,024 unacknowledged answers a request is Overloaded; it is executed after an acknowledgement', () => {
    const { counter, open, ask } = start()
    const s = open()
    for (let seq = 1; seq <= MACHINE_LIMITS.sessionAnswersMax; seq++)
      expect(ask(s, seq)).toBe(String(seq))
    expect(ask(s, 1025)).toBe('Overloaded')
    expect(counter.count).toBe(MACHINE_LIMITS.sessionAnswersMax)
    expect(ask(s, 5)).toBe('5')
    expect(ask(s, 1025, 1)).toBe('1025')
    expect(ask(s, 1026, 1)).toBe('Overloaded')
  })

  test('a session with too many bytes of unacknowledged answers is Overloaded', () => {
    const { counter, open, ask } = start()
    const s = open()
    const other = open()
    counter.padding = MACHINE_LIMITS.sessionAnswerBytesMax / 4
    for (let seq = 1; seq <= 4; seq++) expect(ask(s, seq)).toBe(String(seq))
    expect(ask(s, 5)).toBe('Overloaded')
    expect(ask(other, 1)).toBe('5')
    expect(ask(s, 5, 1)).toBe('6')
  })

  test('a seq is blocked only if it is unexecuted and later responses fill the session', {
    tags: 'slow',
  }, () => {
    const { counter, machine, open, ask } = start()
    const session = open()
    const blocked = () => [1, 2, 3, 4, 5, 6, 7].filter((seq) => machine.isBlocked({ session, seq }))
    ask(session, 3, 1)
    counter.padding = MACHINE_LIMITS.sessionAnswerBytesMax / 2
    ask(session, 4)
    expect(blocked()).toEqual([])
    ask(session, 6)
    expect(blocked()).toEqual([2])
    expect(machine.isBlocked({ session, seq: 2, user: 'other' })).toBe(false)
    expect([ask(session, 2, 1), ask(session, 2, 4)]).toEqual(['Overloaded', 'SessionExpired'])
    expect(ask(session, 5, 4)).toBe('4')
  })

  test('the bytes of unacknowledged answers still count after a snapshot is restored', {
    tags: 'slow',
  }, () => {
    const { counter, machine, open, ask } = start()
    const s = open()
    counter.padding = MACHINE_LIMITS.sessionAnswerBytesMax
    ask(s, 1)
    machine.restore(piecesOf(machine.snapshot()))
    expect(ask(s, 2)).toBe('Overloaded')
  })
})

describe('a session that a later response has filled', () => {
  const auth = new Uint8Array(40).fill(1)

  function filled(signed: Pick<Request, 'auth'>, seq: number) {
    const counter = new Counter()
    const machine = new SessionMachine(counter, { ...MACHINE_LIMITS, sessionAnswerBytesMax: 100 })
    const apply = (request: Partial<Request>) => {
      const requests = [{ session: 0, seq: 1, ackedThrough: 0, command: b(''), ...request }]
      const [answer] = machine.applyEntry({ index: machine.appliedIndex + 1, time: 0, requests })
      return decodeAnswer(answer!)?.type
    }
    const ask = (seq: number, ackedThrough = 0) =>
      apply({ session: 1, seq, ackedThrough, ...signed })
    counter.padding = 100
    apply(signed)
    const enable = () => apply({ enables: true, command: encodeFeatures(['oldestCommands']) })
    return { machine, ask, enable, fill: () => ask(seq) }
  }

  test('executes only the oldest command of a client that signs', () => {
    const { machine, ask, enable, fill } = filled({ auth }, 3)
    enable()
    fill()
    expect(machine.isBlocked({ session: 1, seq: 2, auth })).toBe(false)
    expect([ask(2), ask(1), ask(2), ask(4)]).toEqual([
      'Overloaded',
      'Ok',
      'Overloaded',
      'Overloaded',
    ])
    expect([ask(2, 1), ask(4, 3)]).toEqual(['Ok', 'Ok'])
  })

  test('never executes a blocked seq of a client that does not sign', () => {
    const { machine, ask, enable, fill } = filled({}, 2)
    fill()
    enable()
    expect([ask(1), machine.isBlocked({ session: 1, seq: 1 })]).toEqual(['Overloaded', true])
  })

  test('never executes a seq that was blocked before the feature was enabled', () => {
    const { ask, enable, fill } = filled({ auth }, 2)
    fill()
    expect(ask(1)).toBe('Overloaded')
    enable()
    expect(ask(1)).toBe('SessionExpired')
  })

  test('outlasts the enabling of the feature if it blocks no seq', () => {
    const { ask, enable, fill } = filled({ auth }, 1)
    fill()
    enable()
    expect(ask(2, 1)).toBe('Ok')
  })
})

describe('expiry', () => {
  test('an idle session expires after ten minutes of agreed time', () => {
    const { counter, machine, open, ask } = start()
    const s = open(1000)
    expect(ask(s, 1, 0, 2000)).toBe('1')
    expect(ask(s, 2, 0, 2000 + MACHINE_LIMITS.sessionIdleMsMax - 1)).toBe('2')
    expect(ask(s, 3, 0, 2000 + 2 * MACHINE_LIMITS.sessionIdleMsMax - 1)).toBe('SessionExpired')
    expect(counter.count).toBe(2)
    expect(machine.sessionCount).toBe(0)
  })

  test('duplicates and Overloaded requests count as activity', () => {
    const { open, ask } = start()
    const s = open(0)
    const half = MACHINE_LIMITS.sessionIdleMsMax / 2
    for (let i = 1; i < 6; i++) expect(ask(s, 1, 0, i * half)).toBe('1')
  })

  test('time never goes back', () => {
    const { machine, open, ask } = start()
    const s = open(5000)
    ask(s, 1, 0, 3000)
    expect(machine.time).toBe(5000)
    expect(ask(s, 2, 0, 4000 + MACHINE_LIMITS.sessionIdleMsMax)).toBe('2')
  })

  test('an entry without requests advances the time and expires sessions', () => {
    const { machine, apply, open } = start()
    open(0)
    apply([], MACHINE_LIMITS.sessionIdleMsMax)
    expect(machine.sessionCount).toBe(0)
  })

  test('if there are too many sessions, the least recently used one expires', () => {
    const { machine, open, ask } = start()
    const first = open()
    const second = open()
    for (let i = 2; i < MACHINE_LIMITS.sessionsMax; i++) open()
    expect(ask(first, 1)).toBe('1')
    open()
    expect(machine.sessionCount).toBe(MACHINE_LIMITS.sessionsMax)
    expect(ask(second, 1)).toBe('SessionExpired')
    expect(ask(first, 2)).toBe('2')
  })
})

describe('entries', () => {
  test('an entry that is applied again returns the stored answers', () => {
    const { counter, machine, open, ask } = start()
    const s = open()
    ask(s, 1)
    const request = { session: s, seq: 1, ackedThrough: 0, command: b('c') }
    const again = machine.applyEntry({
      index: 2,
      time: 0,
      requests: [request, { ...request, seq: 2 }],
    })
    expect(again.map(decodeAnswer)).toEqual([{ type: 'Ok', result: b('1') }, null])
    expect(counter.count).toBe(1)
    expect(machine.appliedIndex).toBe(2)
  })

  test('a gap in the entries is an error of the caller', () => {
    const { machine } = start()
    expect(() => machine.applyEntry({ index: 2, time: 0, requests: [] })).toThrow(/out of order/)
  })
})

describe('answers', () => {
  test('are decoded as they were encoded', () => {
    const answers: Answer[] = [
      { type: 'Ok', result: b('') },
      { type: 'Ok', result: b('\x04x') },
      { type: 'SessionOpened', session: 1 },
      { type: 'SessionOpened', session: Number.MAX_SAFE_INTEGER },
      { type: 'SessionExpired' },
      { type: 'Overloaded' },
    ]
    expect(answers.map((answer) => decodeAnswer(encodeAnswer(answer)))).toEqual(answers)
  })

  test('invalid bytes return null instead of an exception', () => {
    for (const bytes of [
      '',
      '\0',
      '\x02',
      '\x02\xff',
      '\x02\x00',
      '\x02\x01x',
      '\x03x',
      '\x04x',
      '\x05',
    ])
      expect(decodeAnswer(b(bytes))).toBeNull()
    fc.assert(fc.property(fc.uint8Array(), (bytes) => void decodeAnswer(bytes)))
  })
})

test('a client that does not acknowledge answers loses its own sessions only', () => {
  const sessions = new Sessions(MACHINE_LIMITS)
  const open = (id: number, client: number) =>
    sessions.open(id, 0, null, { principal: new Uint8Array(32).fill(client), nonce: id })
  open(1, 1)
  const answer = new Uint8Array(200 * 1024 * 1024)
  for (const id of [2, 4, 6]) {
    open(id, 2)
    sessions.touch(id, { time: 0, ordinal: id + 1, ackedThrough: 0, user: null })
    sessions.store(id, 1, answer)
  }
  expect([1, 2, 4, 6].map((id) => sessions.get(id) !== null)).toEqual([true, false, true, true])
})
