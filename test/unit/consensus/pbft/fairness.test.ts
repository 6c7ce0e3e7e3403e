/** PROTOCOL 19: what one faulty replica can gain with timing and volume. */
import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import type { NodeId } from '../../../../src/consensus/ids.js'
import type { Message } from '../../../../src/consensus/pbft/messages.js'
import { primary } from '../../../../src/consensus/pbft/state.js'
import { PbftCluster, type PbftTestOptions } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

/** The request timeout, in ticks. */
const T = 8
const [FAULTY_KEY, MODEST_KEY] = [1, 2]

class Scene {
  readonly cluster: PbftCluster
  #seq = 0

  constructor(options: PbftTestOptions = {}) {
    this.cluster = new PbftCluster(4, { requestTicks: T, viewChangeTicksMax: 16 * T, ...options })
    this.cluster.meet()
  }

  get state() {
    return this.cluster.replica('n3').core.state
  }

  get backups(): NodeId[] {
    return this.cluster.ids.filter((id) => id !== primary(this.state))
  }

  signed(key: number, count = 1, bytes = 1): Request[] {
    const [command, auth] = [new Uint8Array(bytes), new Uint8Array(40).fill(key)]
    const request = () => ({ session: key, seq: ++this.#seq, ackedThrough: 0, command, auth })
    return Array.from({ length: count }, request)
  }

  propose(ids: readonly NodeId[], requests: Request[]): void {
    for (const id of ids) this.cluster.replica(id).step({ type: 'Propose', requests })
  }

  forward(from: NodeId, to: NodeId, requests: Request[]): void {
    this.cluster.replica(to).step({ type: 'Receive', from, message: { type: 'Forward', requests } })
  }

  /** The primary ignores what the backups forward, except for what `passes`. */
  censor(passes: (from: NodeId, to: NodeId, message: Message) => boolean = () => true): void {
    const faulty = primary(this.state)
    this.cluster.tamper = (flight) => {
      const { from, to, message } = flight
      const isIgnored = to === faulty && message.type === 'Forward'
      return !isIgnored && passes(from, to, message) ? [flight] : []
    }
  }

  /** The primary orders junk in every other tick. Returns the ticks until it is replaced. */
  orderJunk(ticksMax: number, bytes = 1, eachTick = (_: number) => {}): number {
    const { view } = this.state
    for (let tick = 0; tick < ticksMax; tick++) {
      if (this.state.view > view) return tick
      if (tick % 2 === 0) this.propose([primary(this.state)], this.signed(FAULTY_KEY, 1, bytes))
      eachTick(tick)
      this.cluster.pass(1)
    }
    return ticksMax
  }

  /** Returns the ticks for which the primary can ignore a request that all backups have. */
  starve(bytes = 1): number {
    const asked = this.signed(MODEST_KEY)
    this.censor()
    this.propose(this.backups, asked)
    const ticks = this.orderJunk(20 * T, bytes)
    expect(this.cluster.timesExecuted(asked[0]!)).toBe(1)
    return ticks
  }

  noted(event: string): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.replica(id).notes.includes(event))
  }
}

describe('a large request that a working primary has not proposed', () => {
  it('is broadcast only to the backups, which relay it if it was lost', () => {
    const scene = new Scene()
    const asked = scene.signed(MODEST_KEY, 1, 5_000)
    const copies: string[] = []
    scene.cluster.tamper = (flight) => {
      if (flight.message.type !== 'Forward') return [flight]
      copies.push(`${flight.from}>${flight.to}`)
      return copies.length === 1 ? [] : [flight]
    }
    scene.cluster.replica('n2').step({ type: 'Propose', requests: asked, forward: true })
    scene.orderJunk(5 * T)
    expect(copies).toEqual(['n2>n1', 'n2>n3', 'n2>n4', 'n3>n1', 'n4>n1'])
    expect(scene.cluster.timesExecuted(asked[0]!)).toBe(1)
    expect(scene.state.view).toBe(0)
  })
})

describe('a primary that orders junk and ignores a request', () => {
  it.each([1, 30_000])('is replaced after three timeouts, with junk of %i bytes', (bytes) => {
    const scene = new Scene()
    expect(scene.starve(bytes)).toBe(3 * T)
    expect(scene.noted('request-timed-out')).toEqual([])
    expect(scene.state.lastDelay).toMatchObject({ primary: 'n1', view: 0 })
  })

  it('is replaced without waiting for a checkpoint', () => {
    const scene = new Scene({ checkpointInterval: 64, windowIndices: 128 })
    scene.orderJunk(20)
    expect(scene.starve()).toBe(3 * T)
  })

  it('doubles the limit only after f others, once, and until a trial ends', {
    tags: 'slow',
  }, () => {
    const scene = new Scene({ trialTicks: 10 * T })
    expect([1, 2, 3, 4, 5].map(() => scene.starve() / T)).toEqual([3, 3, 6, 6, 6])
    scene.cluster.tamper = (flight) => [flight]
    scene.orderJunk(11 * T)
    expect(scene.starve()).toBe(3 * T)
  })

  it('counts as starving for a replica that only follows the others out of its view', () => {
    const scene = new Scene()
    scene.censor((_from, to, message) => to !== 'n3' || message.type !== 'Status')
    scene.propose(scene.backups, scene.signed(MODEST_KEY))
    scene.orderJunk(20 * T)
    expect(scene.noted('view-change-joined')).toContain('n3')
    expect(scene.state).toMatchObject({ view: 1, starvedViews: 1 })
  })

  it('is replaced although the timers of one backup are paused', () => {
    const scene = new Scene()
    const n4 = scene.cluster.replica('n4').core.state
    scene.censor()
    scene.propose(scene.backups, scene.signed(MODEST_KEY))
    const ticks = scene.orderJunk(20 * T, 1, () => {
      n4.fetching = { proof: [], failed: [], from: 'n2' }
    })
    expect(scene.noted('request-starved')).toEqual(['n2', 'n3'])
    expect(ticks).toBeLessThan(4 * T)
  })

  it('is replaced although it proposes the request, far ahead, to the only backup that has it', () => {
    const scene = new Scene()
    scene.censor()
    scene.propose(['n2'], scene.signed(MODEST_KEY))
    for (const waiting of scene.cluster.replica('n2').core.state.waiting.values())
      waiting.proposedIn = 0
    expect(scene.orderJunk(20 * T)).toBeLessThan(7 * T)
  })

  it('is replaced if it delays the large requests of one backup by 5.5 timeouts', () => {
    const scene = new Scene()
    const due = new Map<number, Request[]>()
    scene.censor()
    const ticks = scene.orderJunk(10 * T, 1, (tick) => {
      if (tick % 4 !== 0) return
      const requests = scene.signed(MODEST_KEY, 1, 5_000)
      scene.cluster.replica('n2').step({ type: 'Propose', requests, forward: true })
      due.set(tick + 5.5 * T, requests)
      scene.propose(['n1'], due.get(tick) ?? [])
    })
    expect(ticks).toBeLessThan(7 * T)
  })

  it('is left at the backstop if too few replicas vote, as with 0.7.0', { tags: 'slow' }, () => {
    const scene = new Scene()
    scene.censor((_from, _to, message) => message.type !== 'Status' || !message.isOver)
    scene.propose(scene.backups, scene.signed(MODEST_KEY))
    expect(scene.orderJunk(20 * T)).toBe(17 * T)
  })
})

describe('a primary that orders each request just within the limit', () => {
  const TRIAL = 10 * T
  function delaying(ticks: number): number {
    const scene = new Scene({ trialTicks: TRIAL })
    for (const { core } of scene.cluster.replicas)
      for (const id of scene.cluster.ids) core.state.rates.set(id, 0)
    scene.censor()
    let held: Request[] = []
    return scene.orderJunk(TRIAL + T, 1, (tick) => {
      if (tick % ticks !== 0) return
      scene.propose(['n1'], held)
      held = scene.signed(MODEST_KEY)
      scene.propose(scene.backups, held)
    })
  }

  it('fails its trial', { tags: 'slow' }, () => {
    expect(delaying(2.5 * T)).toBeLessThanOrEqual(TRIAL)
  })

  it('keeps its tenure if no request passes one timeout', { tags: 'slow' }, () => {
    expect(delaying(T - 2)).toBe(TRIAL + T)
  })
})

describe('a faulty backup', () => {
  /** Each index takes one tick, and has a few requests. */
  function slowScene(options: PbftTestOptions): Scene {
    const scene = new Scene({ pipelineIndices: 1, ...options })
    let held: typeof scene.cluster.flights = []
    scene.cluster.tamper = (flight) => {
      if (flight.from === 'n4' && flight.message.type === 'Forward') return []
      if (flight.message.type !== 'PrePrepare') return [flight]
      held.push(flight)
      return []
    }
    const pass = scene.cluster.pass.bind(scene.cluster)
    scene.cluster.pass = (ticks) => {
      for (let i = 0; i < ticks; i++) {
        scene.cluster.flights.push(...held)
        held = []
        pass(1)
      }
    }
    return scene
  }

  it('causes no vote with a backlog that it sends to the other backups', { tags: 'slow' }, () => {
    const scene = slowScene({ batchRequestsMax: 2 })
    for (const id of ['n2', 'n3']) scene.forward('n4', id, scene.signed(FAULTY_KEY, 24, 70_000))
    scene.cluster.pass(20 * T)
    expect([...scene.noted('request-timed-out'), ...scene.noted('request-starved')]).toEqual([])
    expect(scene.state.waiting.size).toBe(0)
  })

  it('causes none if the primary gets the backlog, and the others its end', {
    tags: 'slow',
  }, () => {
    const scene = slowScene({ batchRequestsMax: 2, waitingRequestsMax: 256 })
    const backlog = scene.signed(FAULTY_KEY, 200, 500)
    scene.forward('n4', 'n1', backlog)
    // The first is in the primary's queue, and the second has exceeded the quota there.
    for (const id of ['n2', 'n3']) scene.forward('n4', id, [backlog[128]!, backlog[199]!])
    scene.cluster.pass(5 * T)
    expect([...scene.noted('request-timed-out'), ...scene.noted('request-starved')]).toEqual([])
    expect(scene.state.waiting.size).toBe(0)
  })

  it('causes no timeout with a large request that takes one timeout to be ordered', () => {
    const scene = new Scene()
    scene.forward('n4', 'n2', scene.signed(FAULTY_KEY, 1, 5_000))
    const relayed: typeof scene.cluster.flights = []
    scene.cluster.tamper = (flight) => {
      if (flight.message.type !== 'Forward') return [flight]
      relayed.push(flight)
      return []
    }
    while (relayed.length === 0) scene.cluster.pass(1)
    scene.cluster.pass(T)
    scene.cluster.flights.push(...relayed)
    scene.cluster.settle()
    expect([scene.state.lastExecuted, scene.noted('request-timed-out')]).toEqual([1, []])
  })

  it('cannot end a tenure together with one correct backup', () => {
    const scene = new Scene()
    scene.cluster.replica('n4').crash()
    scene.cluster.replica('n2').core.state.tenure.isStarved = true
    const message = status({ isOver: true })
    scene.orderJunk(2 * T, 1, () => {
      for (const one of scene.cluster.up) one.step({ type: 'Receive', from: 'n4', message })
    })
    expect(scene.cluster.up.map(({ core }) => core.state.view)).toEqual([0, 0, 0])
  })
})
