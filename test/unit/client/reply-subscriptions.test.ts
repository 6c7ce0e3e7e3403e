import { describe, expect, it } from 'vitest'
import { ReplySubscriptions } from '../../../src/client/pbft/reply-subscriptions.js'

class Link {
  heard = true
  subscribe(on: boolean): void {
    this.heard = on
  }
}

function four() {
  const links = [new Link(), new Link(), new Link(), new Link()] as const
  const subscriptions = new ReplySubscriptions<Link>(links, 1)
  const calm = (operations: number, by: readonly number[] = [1, 3]): void => {
    const of = new Set(by.map((i) => links[i] ?? new Link()))
    for (let i = 0; i < operations; i++) subscriptions.agreed(of)
  }
  return { links, subscriptions, calm, heard: () => links.map(({ heard }) => heard) }
}

const ALL = [true, true, true, true]

describe('subscribed replicas', () => {
  it('are all at first, and after 16 successful operations the f+1 that agreed first', () => {
    const { calm, heard } = four()
    calm(15)
    expect(heard()).toEqual(ALL)
    calm(1)
    expect(heard()).toEqual([false, true, false, true])
    calm(100, [0, 2])
    expect(heard()).toEqual([false, true, false, true])
  })

  it('include the primary, which replies in any case, until that has failed once', () => {
    const { links, heard, subscriptions } = four()
    const calm = () => {
      for (let i = 0; i < 32; i++) subscriptions.agreed(new Set([links[3], links[1]]), links[0])
    }
    calm()
    expect(heard()).toEqual([true, false, false, true])
    subscriptions.subscribeAll()
    calm()
    expect(heard()).toEqual([false, true, false, true])
  })

  it('follow a new primary, and leave out the old one when its requests are done', () => {
    const { links, heard, subscriptions } = four()
    for (let i = 0; i < 16; i++) subscriptions.agreed(new Set([links[3], links[1]]), links[0])
    for (let i = 0; i < 16; i++) subscriptions.ledBy(links[1], false)
    expect(heard()).toEqual([true, true, false, true])
    subscriptions.ledBy(links[1], false)
    expect(heard()).toEqual([false, true, false, true])
    for (let i = 0; i < 32; i++) subscriptions.ledBy(links[3], false)
    expect(heard()).toEqual([false, true, false, true])
  })

  it('follow a primary after a failure only when its reply has counted', () => {
    const { links, heard, subscriptions } = four()
    for (const _ of [1, 2]) {
      subscriptions.subscribeAll()
      for (let i = 0; i < 32; i++) subscriptions.agreed(new Set([links[3], links[1]]), links[0])
    }
    for (let i = 0; i < 32; i++) subscriptions.ledBy(links[2], false)
    expect(heard()).toEqual([false, true, false, true])
    subscriptions.ledBy(links[2], true)
    for (let i = 0; i < 16; i++) subscriptions.ledBy(links[2], false)
    expect(heard()).toEqual([false, true, true, false])
  })

  it('are all again after the first problem, each time for longer', () => {
    const { calm, heard, subscriptions } = four()
    for (const needed of [16, 32, 64]) {
      calm(needed - 1)
      expect(heard()).toEqual(ALL)
      calm(1)
      expect(heard()).not.toEqual(ALL)
      subscriptions.subscribeAll()
      expect(heard()).toEqual(ALL)
    }
  })

  it('are counted anew after a problem in between', () => {
    const { calm, heard, subscriptions } = four()
    calm(15)
    subscriptions.subscribeAll()
    calm(15)
    expect(heard()).toEqual(ALL)
    calm(1)
    expect(heard()).not.toEqual(ALL)
  })

  it('are all again if the stream to a subscribed one breaks, but not to another', () => {
    const { calm, heard, subscriptions, links } = four()
    calm(16)
    subscriptions.lost(links[0])
    expect(heard()).toEqual([false, true, false, true])
    subscriptions.lost(links[1])
    expect(heard()).toEqual(ALL)
  })

  it('are never fewer than f+1 connections, because one may deliver the answers of others', () => {
    const { calm, heard } = four()
    calm(1_000, [2])
    expect(heard()).toEqual(ALL)
  })
})
