/** The queue of received messages has a limit, and one peer cannot use all of it. */
import { describe, expect, it } from 'vitest'
import { Inbox } from '../../../src/replica/driver/inbox.js'
import { DEFAULT_LIMITS } from '../../../src/replica/driver/limits.js'

const message = (from: string, length = 1) => ({ from, bytes: new Uint8Array(length) })

/** Returns how many of `count` messages are accepted. */
function push(inbox: Inbox, from: string, count: number, length = 1): number {
  let taken = 0
  for (let i = 0; i < count; i++) if (inbox.push(message(from, length))) taken++
  return taken
}

describe('the inbox', () => {
  it('29: takes at most half of its capacity from a flooding peer', () => {
    const inbox = new Inbox({ ...DEFAULT_LIMITS, inboxMessagesMax: 160, inboxBytesMax: 1_000_000 })
    expect(push(inbox, 'n4', 1_000)).toBe(81)
    for (const peer of ['n1', 'n2', 'n3']) expect(push(inbox, peer, 10)).toBe(10)
    expect(push(inbox, 'n1', 10)).toBe(0)
    while (inbox.shift() !== undefined);
    expect(inbox.length).toBe(0)
    expect(push(inbox, 'n4', 50)).toBe(50)
  })

  it('limits bytes as well, and takes a larger message only when it is empty', () => {
    const inbox = new Inbox({ ...DEFAULT_LIMITS, inboxMessagesMax: 1_000, inboxBytesMax: 16_000 })
    expect(push(inbox, 'n4', 100, 1_000)).toBe(8)
    expect(push(inbox, 'n1', 100, 1_000)).toBe(1)
    while (inbox.shift() !== undefined);
    expect([inbox.length, inbox.bytes]).toEqual([0, 0])
    expect(inbox.push(message('n4', 20_000))).toBe(true)
    expect(inbox.push(message('n1'))).toBe(false)
  })

  it('29: reads as much of a flooding peer as of others, by number and by size', () => {
    for (const length of [1, 20_000]) {
      const inbox = new Inbox({
        ...DEFAULT_LIMITS,
        inboxMessagesMax: 2_000,
        inboxBytesMax: 20_000_000,
      })
      push(inbox, 'n4', 400, length)
      push(inbox, 'n1', 10)
      const next = Array.from({ length: 20 }, () => inbox.shift()?.from)
      expect(next.filter((from) => from === 'n1')).toHaveLength(10)
      // A peer does not save up reads while it sends nothing.
      push(inbox, 'n2', 100)
      const rest = Array.from({ length: 20 }, () => inbox.shift()?.from)
      if (length === 1) expect(rest.filter((from) => from === 'n4')).toHaveLength(10)
    }
  })

  it('reads in the order of arrival while few messages wait', () => {
    const inbox = new Inbox({
      ...DEFAULT_LIMITS,
      inboxMessagesMax: 2_000,
      inboxBytesMax: 20_000_000,
    })
    const froms = Array.from({ length: 200 }, (_, i) => `n${1 + ((i * i) % 3)}`)
    for (const [i, from] of froms.entries()) inbox.push(message(from, 1 + 1_000 * (i % 2)))
    expect(froms.map(() => inbox.shift()?.from)).toEqual(froms)
  })

  it('keeps the order of each peer, and loses nothing, whatever has passed through', () => {
    const inbox = new Inbox({
      ...DEFAULT_LIMITS,
      inboxMessagesMax: 10_000,
      inboxBytesMax: 1_000_000,
    })
    const [sent, read] = [new Map<string, number[]>(), new Map<string, number[]>()]
    const notes = (of: Map<string, number[]>, from: string, length: number) =>
      of.set(from, [...(of.get(from) ?? []), length])
    for (let i = 0; i < 4_000; i++) {
      const [from, length] = [`n${i % 3}`, 1 + (i % 7)]
      inbox.push(message(from, length))
      notes(sent, from, length)
    }
    for (let i = 0; i < 4_000; i++) {
      const next = inbox.shift()!
      notes(read, next.from, next.bytes.length)
    }
    expect(inbox.shift()).toBeUndefined()
    expect(read).toEqual(sent)
  })
})
