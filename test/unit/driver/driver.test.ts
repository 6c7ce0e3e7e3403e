import { describe, expect, it, vi } from 'vitest'
import { AdmissionControl } from '../../../src/replica/driver/admission.js'
import { DEFAULT_LIMITS } from '../../../src/replica/driver/limits.js'
import type { SubmitOutcome } from '../../../src/replica/driver/outcomes.js'
import type { DecodeBudget } from '../../../src/replica/driver/setup.js'
import { bytes, harness, request, SNAPSHOT, send, type TestMessage, text } from './scripted.js'

describe('the gate', () => {
  it('holds a durable message until every batch emitted before it is on disk', () => {
    const h = harness()
    h.core.on('Tick', () => [
      { type: 'Persist', batch: 1, records: ['a'] },
      send('n2', 'held', 'durable'),
      send('n2', 'at once', 'none'),
    ])
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['append 1 a last=1 state of term 1', 'send n2 at once', 'sync'])
    h.synced()
    expect(h.log.at(-1)).toBe('send n2 held')
    h.run()
    expect(h.core.inputs.at(-1)).toEqual({ type: 'Persisted', batch: 1 })
  })

  it('a sync only covers what was appended before it', () => {
    const h = harness()
    let batch = 0
    h.core.on('Tick', () => [
      { type: 'Persist', batch: ++batch, records: [`r${batch}`] },
      send('n2', `m${batch}`, 'durable'),
    ])
    h.driver.tick(0)
    h.run()
    h.driver.tick(20)
    h.run()
    h.synced()
    expect(h.log.filter((line) => line.startsWith('send'))).toEqual(['send n2 m1'])
    h.run() // the turn with Persisted starts the next sync
    expect(h.log.filter((line) => line === 'sync')).toHaveLength(2)
    h.synced()
    h.run()
    expect(h.log.filter((line) => line.startsWith('send'))).toEqual(['send n2 m1', 'send n2 m2'])
    expect(h.core.inputs.filter((input) => input.type === 'Persisted')).toEqual([
      { type: 'Persisted', batch: 1 },
      { type: 'Persisted', batch: 2 },
    ])
  })

  it('does not sync a batch with deferSync before the next tick', () => {
    const h = harness()
    h.core.on('Read', () => [{ type: 'Persist', batch: 1, records: ['a'], deferSync: true }])
    h.driver.read({ deadline: 1_000, forward: false }, () => {})
    h.run()
    expect(h.log).toEqual(['append 1 a last=1 state of term 1'])
    h.driver.tick(0)
    h.run()
    expect(h.log.at(-1)).toBe('sync')
    h.synced()
    h.run()
    expect(h.core.inputs.at(-1)).toEqual({ type: 'Persisted', batch: 1 })
  })

  it('syncs a batch with deferSync at once for a durable message or with the next batch', () => {
    for (const next of [
      send('n2', 'held', 'durable'),
      { type: 'Release', through: 9 } as const,
      { type: 'Persist', batch: 2, records: ['b'] } as const,
    ]) {
      const h = harness()
      let reads = 0
      h.core.on('Read', () =>
        ++reads === 1 ? [{ type: 'Persist', batch: 1, records: ['a'], deferSync: true }] : [next],
      )
      for (let i = 0; i < 2; i++) {
        expect(h.log).not.toContain('sync')
        h.driver.read({ deadline: 1_000, forward: false }, () => {})
        h.run()
      }
      expect(h.log.at(-1)).toBe('sync')
      expect(h.log).not.toContain('send n2 held')
      h.synced()
      h.run()
      expect(h.driver.status().unsyncedBatches).toBe(0)
    }
  })

  it('sends a durable message at once if nothing before it is unsynced', () => {
    const h = harness()
    h.core.on('Tick', () => [send('n2', 'now', 'durable')])
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['send n2 now'])
  })

  it('holds a limited amount for each peer and drops the rest, so that a hanging sync fills no memory', () => {
    const limits = { heldMessagesMax: 3, heldBytesMax: 9 }
    const h = harness({ limits, initial: [{ type: 'Persist', batch: 1, records: ['a'] }] })
    h.run()
    h.core.on('Tick', () => [
      ...['1', '2', '3', '4'].map((one) => send('n2', one, 'durable')),
      ...['12345', '6789', '0'].map((one) => send('n3', one, 'durable')),
    ])
    h.driver.tick(20)
    h.run()
    expect(h.driver.status().heldSends).toBe(5)
    expect(h.notes.filter(({ event }) => event === 'not-sent').length).toBe(2)
    h.synced()
    const sent = ['n2 1', 'n2 2', 'n2 3', 'n3 12345', 'n3 6789'].map((one) => `send ${one}`)
    expect(h.log.slice(-5)).toEqual(sent)
    h.driver.tick(40)
    h.run()
    // Nothing waits any more, so nothing is dropped.
    expect(h.log.filter((one) => one.startsWith('send')).length).toBe(sent.length + 7)
  })

  it('holds Release like a durable message, in the order of emission', () => {
    const h = harness()
    h.core.on('Tick', () => [
      { type: 'Persist', batch: 1, records: ['a'] },
      send('n2', 'first', 'durable'),
      { type: 'Release', through: 9 },
      send('n3', 'second', 'durable'),
    ])
    h.driver.tick(0)
    h.run()
    const before = h.log.length
    h.synced()
    expect(h.log.slice(before)).toEqual(['send n2 first', 'release 9', 'send n3 second'])
  })

  it('continues the numbering of the log after a restart', () => {
    const h = harness({ lastBatch: 40 })
    h.core.on('Tick', () => [{ type: 'Persist', batch: 1, records: ['a'] }])
    h.driver.tick(0)
    h.run()
    expect(h.log[0]).toBe('append 41 a last=1 state of term 1')
    h.synced()
    h.run()
    expect(h.core.inputs.at(-1)).toEqual({ type: 'Persisted', batch: 1 })
  })

  it('sends nothing after stop, not even after a sync', () => {
    const h = harness()
    h.core.on('Tick', () => [
      { type: 'Persist', batch: 1, records: ['a'] },
      send('n2', 'held', 'durable'),
    ])
    h.driver.tick(0)
    h.run()
    const before = h.log.length
    h.driver.stop()
    h.synced()
    h.driver.tick(20)
    h.driver.receive('n2', bytes('x'))
    h.run()
    expect(h.log).toHaveLength(before)
  })

  it('stops when the core violates an invariant', () => {
    const h = harness()
    h.core.on('Tick', () => {
      throw new Error('impossible')
    })
    const outcomes: string[] = []
    h.driver.submit(request(1, 1), { deadline: 1e9 }, ({ type }) => outcomes.push(type))
    h.driver.tick(0)
    expect(() => h.run()).toThrow('impossible')
    h.driver.tick(20)
    h.run()
    expect(h.core.types()).toEqual(['Tick'])
    // Waiting callers get their outcome at the latest when the driver stops.
    h.driver.stop()
    expect(outcomes).toEqual(['Overloaded'])
  })
})

describe('turns', () => {
  it('handle the clock first, then completions, messages, all requests as one and all reads as one', () => {
    const h = harness()
    const ignore = () => {}
    h.driver.read({ deadline: 1e9 }, ignore)
    h.driver.submit(request(1, 1), { deadline: 1e9 }, ignore)
    h.driver.receive('n2', bytes('m1'))
    h.driver.receive('n3', bytes('m2'))
    h.driver.submit(request(1, 2), { deadline: 1e9 }, ignore)
    h.driver.read({ deadline: 1e9 }, ignore)
    h.driver.transferLeadership('n2')
    h.nextDeadline = 55
    h.driver.tick(3)
    h.run()
    expect(h.core.types()).toEqual([
      'Tick',
      'TransferLeadership',
      'Receive',
      'Receive',
      'Propose',
      'Read',
    ])
    expect(h.core.inputs[0]).toEqual({ type: 'Tick', now: 3, nextDeadline: 55 })
    expect(h.core.inputs[4]).toMatchObject({ requests: [{ seq: 1 }, { seq: 2 }] })
  })

  it('handle a limited number of messages, with a sync in between', () => {
    const h = harness({ limits: { turnMessagesMax: 2 } })
    let batch = 0
    h.core.on('Receive', (input) => [
      { type: 'Persist', batch: ++batch, records: [input.message.text] },
    ])
    for (let i = 1; i <= 5; i++) h.driver.receive('n2', bytes(`m${i}`))
    h.run()
    expect(h.log.map((line) => line.split(' ')[0])).toEqual([
      'append',
      'append',
      'sync',
      'append',
      'append',
      'append',
    ])
    h.synced()
    h.run()
    expect(h.log.at(-1)).toBe('sync')
  })

  it('propose a limited number of bytes, as they are one record of the log', () => {
    const h = harness({ limits: { turnBytesMax: 6 } })
    for (let seq = 1; seq <= 5; seq++)
      h.driver.submit(request(1, seq, 'four'), { deadline: 1e9 }, () => {})
    h.run()
    const proposed = h.core.inputs.flatMap((one) =>
      one.type === 'Propose' ? [one.requests.map(({ seq }) => seq)] : [],
    )
    expect(proposed).toEqual([[1, 2], [3, 4], [5]])
  })

  it('turn a long pause into a limited number of ticks', () => {
    const h = harness({ limits: { tickMs: 20, catchUpTicksMax: 3 } })
    h.driver.tick(0)
    h.driver.tick(10)
    h.run()
    expect(h.core.inputs).toHaveLength(1)
    h.driver.tick(40)
    h.run()
    expect(h.core.inputs).toHaveLength(3)
    h.driver.tick(5_000)
    h.run()
    expect(h.core.inputs).toHaveLength(6)
    expect(h.core.inputs.at(-1)).toMatchObject({ now: 5_000 })
    h.driver.tick(5_019)
    h.run()
    expect(h.core.inputs).toHaveLength(6)
    h.driver.tick(5_020)
    h.run()
    expect(h.core.inputs).toHaveLength(7)
  })

  it('drop undecodable messages and those that do not fit the inbox, with a note', () => {
    const h = harness({ limits: { inboxMessagesMax: 2 } })
    h.driver.receive('n2', bytes('!garbage'))
    h.driver.receive('n2', bytes('fine'))
    h.driver.receive('n2', bytes('one too many'))
    h.run()
    expect(h.core.types()).toEqual(['Receive'])
    expect(h.notes.map((note) => note.event)).toEqual(['inbox-full', 'undecodable-message'])
  })

  it('29: ignore a peer that keeps sending invalid messages for a while', () => {
    const h = harness()
    const { driver, core } = h
    driver.tick(0)
    const junk = (count: number) => {
      for (let i = 0; i < count; i++) driver.receive('n4', bytes('!garbage'))
      h.run()
    }
    const read = () => core.types().filter((type) => type === 'Receive').length
    junk(DEFAULT_LIMITS.junkMessagesMax + 100)
    expect(h.notes.filter(({ event }) => event === 'undecodable-message')).toHaveLength(
      DEFAULT_LIMITS.junkMessagesMax,
    )
    expect(h.notes.at(-1)).toMatchObject({ event: 'peer-not-read', peer: 'n4' })
    for (const peer of ['n2', 'n3', 'n4']) driver.receive(peer, bytes('fine'))
    h.run()
    expect(read()).toBe(2)
    driver.tick(20)
    driver.receive('n4', bytes('fine'))
    h.run()
    expect(read()).toBe(3)
    junk(10)
    expect(h.notes.filter(({ event }) => event === 'undecodable-message')).toHaveLength(
      DEFAULT_LIMITS.junkMessagesMax + 1,
    )
  })

  /** Each character of a message is a signature that takes 1 ms, or 6 ms for `#`. Returns each turn's messages. */
  function turnsOf(messages: readonly (readonly [string, string])[]): string[] {
    let now = 0
    const decode = (rest: string, budget: DecodeBudget<TestMessage>): TestMessage => {
      let count = 0
      for (; count < rest.length && !budget.isSpent(); count++) now += rest[count] === '#' ? 6 : 1
      if (count < rest.length) budget.defer((next) => decode(rest.slice(count), next!))
      return { type: 'Test', text: rest.slice(0, count) }
    }
    const h = harness({
      limits: { turnVerifyMsMax: 2 },
      codec: {
        verifyClock: () => now,
        decodeMessage: (encoded, _from, budget) => decode(text(encoded), budget!),
      },
    })
    const turns: string[] = []
    for (const [from, message] of messages) h.driver.receive(from, bytes(message))
    while (h.driver.status().inboxMessages > 0) {
      h.turn()
      const inputs = h.core.inputs.splice(0)
      turns.push(inputs.flatMap((one) => (one.type === 'Receive' ? one.message.text : [])).join())
    }
    return turns
  }

  it("spend limited time on each peer's signatures", () => {
    const flood = [...'abcde'].map((one) => ['n4', one] as const)
    expect(turnsOf([...flood, ['n2', 'x'], ['n3', 'y']])).toEqual(['a,b,x,y', 'c,d', 'e'])
  })

  it("handle a costly message in parts, before its sender's later messages", () => {
    const turns = turnsOf([
      ['n4', 'abcde'],
      ['n4', 'f'],
      ['n2', 'x'],
    ])
    expect(turns).toEqual(['ab,x', 'cd', 'e,f'])
  })

  it('make a peer repay its overrun only while another peer waits', () => {
    const costly = [...'###'].map((one) => ['n4', one] as const)
    expect(turnsOf([...costly, ['n2', 'abcdefg']])).toEqual(['#,ab', 'cd', 'ef', '#,g', '#'])
  })

  it('carry out the effects of recovery first', () => {
    const h = harness({ initial: [{ type: 'Restore', snapshot: SNAPSHOT }] })
    h.driver.tick(0)
    expect(h.log).toEqual([])
    h.run()
    expect(h.log).toEqual(['restore'])
  })

  it('reject messages to the node itself', () => {
    const h = harness()
    h.core.on('Tick', () => [send('n1', 'me', 'none')])
    h.driver.tick(0)
    expect(() => h.run()).toThrow('nothing to itself')
  })
})

describe('requests', () => {
  function submit(h: ReturnType<typeof harness>, seq: number, deadline = 1e9, payload = 'p') {
    const outcomes: SubmitOutcome[] = []
    h.driver.submit(request(1, seq, payload), { deadline }, (outcome) => outcomes.push(outcome))
    return outcomes
  }
  const entry = (index: number, ...seqs: number[]) => ({
    index,
    time: 0,
    requests: seqs.map((seq) => request(1, seq)),
  })

  it('are answered by their Apply', () => {
    const h = harness()
    const one = submit(h, 1)
    const two = submit(h, 2)
    h.run()
    h.core.on('Tick', () => [{ type: 'Apply', entries: [entry(5, 1, 9), entry(6, 2)] }])
    h.driver.tick(0)
    h.run()
    expect(one).toEqual([])
    h.applies[0]?.done([[bytes('a'), bytes('x')]])
    h.applies[1]?.done([[bytes('b')]])
    expect(one).toEqual([{ type: 'Answer', bytes: bytes('a') }])
    expect(two).toEqual([{ type: 'Answer', bytes: bytes('b') }])
    expect(h.driver.status().pendingRequests).toBe(0)
  })

  it('with the same id share one outcome: the first executed counts', () => {
    const h = harness()
    const one = submit(h, 1, 1e9, 'first')
    const same = submit(h, 1, 1e9, 'other')
    h.run()
    const late = submit(h, 1, 1e9, 'first')
    h.run()
    expect(h.core.inputs).toHaveLength(1)
    expect(h.core.inputs[0]).toMatchObject({ requests: [{ command: bytes('first') }] })
    h.core.on('Tick', () => [{ type: 'Apply', entries: [entry(5, 1)] }])
    h.driver.tick(0)
    h.run()
    h.applies[0]?.done([[bytes('a')]])
    for (const outcomes of [one, same, late])
      expect(outcomes).toEqual([{ type: 'Answer', bytes: bytes('a') }])
  })

  it('rejected by the core were never appended', () => {
    const h = harness()
    h.core.on('Propose', (input) => [
      { type: 'Answer', id: input.requests[0]!, outcome: { type: 'NotLeader', leader: 'n3' } },
    ])
    const one = submit(h, 1)
    const two = submit(h, 2)
    h.run()
    expect(one).toEqual([{ type: 'NotLeader', leader: 'n3' }])
    expect(two).toEqual([])
  })

  it('once appended never end as NotLeader, even if proposed again and rejected', () => {
    const h = harness()
    const one = submit(h, 1)
    h.run()
    h.core.role = 'follower'
    h.driver.tick(0)
    h.run()
    h.core.on('Propose', (input) => [
      { type: 'Answer', id: input.requests[0]!, outcome: { type: 'NotLeader', leader: 'n3' } },
    ])
    const again = submit(h, 1)
    h.run()
    expect(h.core.types().filter((type) => type === 'Propose')).toHaveLength(2)
    expect(one[0]?.type).toBe('Indeterminate')
    expect(again[0]?.type).toBe('Indeterminate')
  })

  it('end at their deadline: Indeterminate when appended', () => {
    const h = harness()
    h.driver.tick(0)
    const one = submit(h, 1, 50)
    const longer = submit(h, 1, 90)
    h.run()
    h.driver.tick(40)
    h.run()
    expect(one).toEqual([])
    h.driver.tick(60)
    h.run()
    expect(one[0]?.type).toBe('Indeterminate')
    expect(longer).toEqual([])
    h.driver.tick(100)
    h.run()
    expect(longer[0]?.type).toBe('Indeterminate')
    expect(h.driver.status().pendingRequests).toBe(0)
  })

  it('that were not proposed by their deadline were never appended', () => {
    const h = harness()
    const one = submit(h, 1, 0)
    h.driver.tick(10)
    h.run()
    const reason = 'the deadline passed before it was proposed'
    expect(one).toEqual([{ type: 'Overloaded', reason, timedOut: true }])
    expect(h.core.types()).toEqual(['Tick'])
  })

  it('wait while the log is full, at most until their deadline', () => {
    const h = harness()
    h.core.isLogFull = true
    h.driver.tick(0)
    const short = submit(h, 1, 20)
    const long = submit(h, 2, 100)
    h.run()
    h.driver.tick(20)
    h.run()
    expect(short).toMatchObject([{ type: 'Overloaded', timedOut: true }])
    expect(h.core.types()).toEqual(['Tick', 'Tick'])
    h.core.on('Tick', () => {
      h.core.isLogFull = false
      return []
    })
    h.driver.tick(40)
    h.run()
    expect(h.core.inputs.at(-1)).toMatchObject({ type: 'Propose', requests: [{ seq: 2 }] })
    expect(long).toEqual([])
  })

  it('end one election timeout after this node ceased to lead, not by a truncation', () => {
    const h = harness()
    h.driver.tick(0)
    const one = submit(h, 1)
    h.run()
    h.core.role = 'follower'
    h.driver.tick(20)
    h.run()
    h.core.role = 'leader'
    h.core.term = 3
    h.driver.tick(40)
    const later = submit(h, 2)
    h.run()
    h.driver.tick(100)
    h.run()
    expect(one).toEqual([])
    h.driver.tick(120)
    h.run()
    expect(one).toEqual([{ type: 'Indeterminate', reason: 'its leader stepped down' }])
    expect(later).toEqual([])
  })

  it('are answered from the session table when a snapshot replaces the log', () => {
    const h = harness()
    const one = submit(h, 1)
    const two = submit(h, 2)
    h.run()
    h.core.on('SnapshotReceived', (input) => [{ type: 'Restore', snapshot: input.snapshot }])
    h.driver.snapshotReceived('n2', SNAPSHOT)
    h.run()
    const three = submit(h, 3)
    h.stored.set('1/2', bytes('kept'))
    h.restores[0]?.()
    expect(one).toMatchObject([{ type: 'Indeterminate', restored: true }])
    expect(two).toEqual([{ type: 'Answer', bytes: bytes('kept') }])
    expect(three).toEqual([])
  })

  it('beyond the queue are rejected as Overloaded at once', () => {
    const h = harness({ limits: { queuedRequestsMax: 2 } })
    const outcomes = [submit(h, 1), submit(h, 2), submit(h, 3)]
    expect(outcomes.map((o) => o[0]?.type)).toEqual([undefined, undefined, 'Overloaded'])
    h.run()
    expect(h.core.inputs[0]).toMatchObject({ requests: [{ seq: 1 }, { seq: 2 }] })
  })

  it('end at stop as Indeterminate if appended, otherwise as Overloaded', () => {
    const h = harness()
    const appended = submit(h, 1)
    h.run()
    const queued = submit(h, 2)
    h.driver.stop()
    expect(appended[0]?.type).toBe('Indeterminate')
    expect(queued[0]?.type).toBe('Overloaded')
    expect(submit(h, 3)[0]?.type).toBe('Overloaded')
  })

  it('may be submitted from within a callback', () => {
    const h = harness()
    let again: SubmitOutcome | null = null
    h.driver.submit(request(1, 1), { deadline: 5 }, () =>
      h.driver.submit(request(1, 1), { deadline: 1e9 }, (outcome) => {
        again = outcome
      }),
    )
    h.driver.tick(10)
    h.run()
    expect(again).toBeNull()
    expect(h.driver.status().pendingRequests).toBe(1)
  })
})

describe('reads', () => {
  it("of one turn become one Read, and are ready in the order of the machine's work", () => {
    const h = harness()
    const done: string[] = []
    h.driver.read({ deadline: 1e9 }, (outcome) => done.push(`one ${outcome.type}`))
    h.driver.read({ deadline: 1e9 }, (outcome) => done.push(`two ${outcome.type}`))
    h.run()
    expect(h.core.inputs).toEqual([{ type: 'Read', id: { incarnation: 77, number: 1 } }])
    h.core.on('Tick', () => [
      { type: 'Apply', entries: [{ index: 4, time: 0, requests: [] }] },
      {
        type: 'Answer',
        id: { incarnation: 77, number: 1 },
        outcome: { type: 'ReadReady', index: 4 },
      },
    ])
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['apply 4', 'in-order'])
    expect(done).toEqual([])
    h.inOrder[0]?.()
    expect(done).toEqual(['one Ready', 'two Ready'])
  })

  it('that arrive after a Read wait for the next', () => {
    const h = harness()
    h.driver.read({ deadline: 1e9 }, () => {})
    h.run()
    h.driver.read({ deadline: 1e9 }, () => {})
    h.run()
    expect(h.core.inputs.map((input) => (input.type === 'Read' ? input.id.number : 0))).toEqual([
      1, 2,
    ])
  })

  it('end at their deadline, and as the core decides', () => {
    const h = harness()
    const done: string[] = []
    h.driver.read({ deadline: 15 }, (outcome) => done.push(outcome.type))
    h.driver.read({ deadline: 1e9 }, (outcome) => done.push(outcome.type))
    h.run()
    h.driver.tick(20)
    h.run()
    expect(done).toEqual(['Indeterminate'])
    h.core.on('Tick', () => [
      {
        type: 'Answer',
        id: { incarnation: 77, number: 1 },
        outcome: { type: 'NotLeader', leader: 'n2' },
      },
    ])
    h.driver.tick(40)
    h.run()
    expect(done).toEqual(['Indeterminate', 'NotLeader'])
    expect(h.driver.status().pendingReads).toBe(0)
  })
})

describe('snapshots', () => {
  it('are reported as taken, sent or failed', () => {
    const h = harness()
    h.core.on('Tick', () => [
      { type: 'TakeSnapshot', snapshot: SNAPSHOT },
      { type: 'SendSnapshot', to: 'n2', snapshot: SNAPSHOT },
      { type: 'SendSnapshot', to: 'n3', snapshot: SNAPSHOT },
      { type: 'SendSnapshot', to: 'n3', snapshot: SNAPSHOT },
    ])
    h.driver.tick(0)
    h.run()
    const written = { ...SNAPSHOT, digest: 'd', bytes: 3 }
    h.snapshots[0]?.(written)
    h.deliveries[0]?.('delivered')
    h.deliveries[1]?.('undelivered')
    h.deliveries[2]?.('unreadable')
    h.run()
    expect(h.core.inputs.slice(1)).toEqual([
      { type: 'SnapshotTaken', snapshot: written },
      { type: 'SnapshotFailed', snapshot: SNAPSHOT, peer: 'n3', unreadable: false },
      { type: 'SnapshotFailed', snapshot: SNAPSHOT, peer: 'n3', unreadable: true },
    ])
  })

  it('that could not be taken are reported without a peer', () => {
    const h = harness()
    h.core.on('Tick', () => [{ type: 'TakeSnapshot', snapshot: SNAPSHOT }])
    h.driver.tick(0)
    h.run()
    h.snapshots[0]?.(null)
    h.run()
    expect(h.core.inputs.at(-1)).toEqual({ type: 'SnapshotFailed', snapshot: SNAPSHOT })
    expect(text(bytes('x'))).toBe('x')
  })
})

describe('checkpoints', () => {
  it("are taken in the machine's order and reported as an input", () => {
    const h = harness()
    h.core.on('Tick', () => [{ type: 'TakeCheckpoint', index: 8 }])
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['take-checkpoint'])
    h.checkpoints[0]?.('state of 8')
    h.run()
    expect(h.core.inputs.at(-1)).toEqual({
      type: 'CheckpointTaken',
      index: 8,
      digest: 'state of 8',
    })
  })
})

describe('the next tick', () => {
  const next = (leader: string | null, meanwhile: (h: ReturnType<typeof harness>) => void) => {
    const h = harness({ limits: { quietTicks: 5 } })
    h.core.leader = leader
    h.driver.tick(0)
    h.run()
    meanwhile(h)
    h.run()
    h.driver.tick(20)
    return h.driver.nextTickAt
  }
  const hear = (h: ReturnType<typeof harness>) => h.driver.receive('n2', bytes('heartbeat'))

  it('is later while the leader is heard and nothing waits', () => {
    // Five ticks are due 100 ms later, and half a tick is allowed for a timer that fires early.
    expect(next('n2', hear)).toBe(40 + 90)
  })

  it('is at once without a leader, after it went silent, and while a request waits', () => {
    expect(next(null, hear)).toBe(40 + 10)
    expect(next('n2', () => {})).toBe(40 + 10)
    const ask = (h: ReturnType<typeof harness>) => {
      hear(h)
      h.driver.submit(request(1, 1), { deadline: 1_000 }, () => {})
    }
    expect(next('n2', ask)).toBe(40 + 10)
  })
})

describe('a closed connection', () => {
  function started() {
    const h = harness()
    h.driver.tick(0)
    h.run()
    h.core.inputs.length = 0
    return h
  }

  it("is reported with an early tick, after the peer's last message", () => {
    const h = started()
    h.driver.receive('n2', bytes('last'))
    h.driver.disconnected('n2')
    h.run()
    expect(h.core.inputs).toMatchObject([{ type: 'Receive' }, { disconnected: ['n2'] }])
  })

  it('is not reported if the peer has sent something since', () => {
    const h = started()
    h.driver.disconnected('n2')
    h.driver.receive('n2', bytes('again'))
    h.run()
    expect(h.core.types()).toEqual(['Receive'])
  })

  it('puts logical time ahead by one tick at most, however often it closes', () => {
    const h = started()
    for (let now = 1; now <= 200; now++) {
      h.driver.tick(now)
      h.driver.disconnected('n2')
      h.run()
    }
    expect(h.core.inputs).toHaveLength(200 / DEFAULT_LIMITS.tickMs + 1)
  })
})

describe('a reconnection', () => {
  it('is reported once, and only if it is to the same leader', () => {
    const reconnected = vi.spyOn(AdmissionControl.prototype, 'reconnected')
    let connected = 'n2'
    const h = harness({ isConnected: (to) => to === connected })
    const steps = [
      ['n2', 'n2'],
      ['n2', ''],
      ['n2', 'n2'],
      ['n2', 'n2'],
      ['n2', ''],
      ['n3', 'n3'],
    ] as const
    const reports = steps.map(([leader, peer], i) => {
      h.core.leader = leader
      connected = peer
      // Two ticks are due each time.
      h.driver.tick(2 * i * DEFAULT_LIMITS.tickMs)
      h.run()
      return h.core.inputs.splice(0).filter((input) => 'isReconnected' in input).length
    })
    expect(reports).toEqual([0, 0, 1, 0, 0, 0])
    expect(reconnected).toHaveBeenCalledOnce()
  })
})
