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
  starve(bytes = 1, askedBytes = 1): number {
    const asked = this.signed(MODEST_KEY, 1, askedBytes)
    this.censor()
    this.propose(this.backups, asked)
    const ticks = this.orderJunk(20 * T, bytes)
    expect(this.cluster.timesExecuted(asked[0]!)).toBe(1)
    return ticks
  }

  /** Returns the replicas that report a slow primary. */
  get reporters(): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.replica(id).core.state.lastDelay)
  }

  /** Has all replicas execute these requests. */
  execute(requests: Request[]): void {
    this.propose([primary(this.state)], requests)
    this.cluster.settle()
  }

  noted(event: string): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.replica(id).notes.includes(event))
  }
}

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

  it('has six timeouts for a large request', () => {
    expect(new Scene().starve(1, 5_000)).toBe(6 * T)
  })

  it('has no more time after other primaries have starved requests', { tags: 'slow' }, () => {
    const scene = new Scene()
    expect([1, 2, 3, 4, 5].map(() => scene.starve() / T)).toEqual([3, 3, 3, 3, 3])
  })

  it('is reported by a replica that only follows the others out of its view', () => {
    const scene = new Scene()
    scene.censor((_from, to, message) => to !== 'n3' || message.type !== 'Status')
    scene.propose(scene.backups, scene.signed(MODEST_KEY))
    scene.orderJunk(20 * T)
    expect(scene.noted('view-change-joined')).toContain('n3')
    expect(scene.state).toMatchObject({ view: 1, lastDelay: { primary: 'n1', view: 0 } })
  })

  it("is replaced if that is a client's retry of a seq that was answered with Overloaded", () => {
    const scene = new Scene()
    const asked = scene.signed(MODEST_KEY)
    scene.execute(asked)
    scene.censor()
    scene.propose(scene.backups, asked)
    expect(scene.orderJunk(20 * T)).toBe(3 * T)
    scene.cluster.pass(T)
    expect(scene.cluster.timesExecuted(asked[0]!)).toBe(2)
  })

  it('is replaced if only one backup has that retry, and the primary sends replays', () => {
    const scene = new Scene()
    const [replays, asked] = [scene.signed(3, 200), scene.signed(MODEST_KEY)]
    scene.execute([...replays, ...asked])
    scene.execute([{ ...scene.signed(3)[0]!, ackedThrough: 200 }])
    scene.censor()
    for (const id of [...scene.backups, ...scene.backups]) scene.forward('n1', id, replays)
    scene.cluster.replica('n2').step({ type: 'Propose', requests: asked, forward: true })
    // Its peers ignore the first broadcast, as a late copy.
    expect(scene.orderJunk(20 * T)).toBeLessThan(8 * T)
    expect(scene.noted('request-starved')).toEqual(['n2', 'n3', 'n4'])
  })

  it('is replaced if the client has given up on the requests before it', () => {
    const scene = new Scene()
    const abandoned = scene.signed(MODEST_KEY, 1, 200_000)
    scene.censor()
    scene.propose(scene.backups, abandoned)
    scene.execute([{ ...scene.signed(MODEST_KEY)[0]!, ackedThrough: abandoned[0]!.seq }])
    expect(scene.starve()).toBeLessThan(4 * T)
  })

  it('cannot postpone the broadcast by closing its connection again and again', () => {
    const scene = new Scene()
    const n2 = scene.cluster.replica('n2')
    scene.censor()
    scene.propose(['n2'], scene.signed(MODEST_KEY))
    const ticks = scene.orderJunk(20 * T, 1, (tick) => {
      if (tick % 4 === 0)
        n2.step({ type: 'Tick', now: n2.now, nextDeadline: null, isReconnected: true })
    })
    expect(ticks).toBeLessThan(5 * T)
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

  it('is replaced after nine timeouts if that is a large request of one backup', () => {
    const scene = new Scene()
    const requests = scene.signed(MODEST_KEY, 1, 5_000)
    scene.censor()
    scene.cluster.replica('n2').step({ type: 'Propose', requests, forward: true })
    expect(scene.orderJunk(20 * T)).toBe(9 * T)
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
  function delaying(ticks: number, next = (scene: Scene) => scene.signed(MODEST_KEY)) {
    const scene = new Scene({ trialTicks: TRIAL })
    for (const { core } of scene.cluster.replicas)
      for (const id of scene.cluster.ids) core.state.rates.set(id, 0)
    scene.censor()
    let held: Request[] = []
    const ledTicks = scene.orderJunk(TRIAL + T, 1, (tick) => {
      if (tick % ticks !== 0) return
      scene.propose(['n1'], held)
      held = next(scene)
      for (const id of scene.backups)
        scene.cluster.replica(id).step({ type: 'Propose', requests: held, forward: true })
    })
    return { isReplaced: ledTicks <= TRIAL, reporters: scene.reporters }
  }

  it('fails its trial, and is reported', { tags: 'slow' }, () => {
    expect(delaying(2.5 * T)).toEqual({ isReplaced: true, reporters: ['n2', 'n3', 'n4'] })
  })

  it('keeps its tenure if no request passes one timeout', { tags: 'slow' }, () => {
    expect(delaying(T - 2)).toEqual({ isReplaced: false, reporters: [] })
  })

  it('fails its trial under a bulk load, but is not reported', { tags: 'slow' }, () => {
    const bulk = (scene: Scene) => scene.signed(MODEST_KEY, 4, 20_000)
    expect(delaying(2.5 * T, bulk)).toEqual({ isReplaced: true, reporters: [] })
  })

  it('does not report itself', () => {
    const scene = slowScene({ trialTicks: TRIAL, batchRequestsMax: 1 })
    const n1 = scene.cluster.replica('n1')
    n1.step({ type: 'Propose', requests: scene.signed(MODEST_KEY, 4 * T) })
    scene.cluster.pass(4 * T)
    expect(n1.core.state.tenure.unexplainedTicks).toBeGreaterThan(TRIAL / 4)
    expect(scene.reporters).toEqual([])
  })
})

describe('a client that repeats an executed request', () => {
  function repeating(eachTick = (_: Scene) => {}): Scene {
    const scene = new Scene({ trialTicks: 10 * T })
    const asked = scene.signed(MODEST_KEY)
    scene.execute(asked)
    scene.orderJunk(9 * T, 1, () => {
      scene.propose(['n3'], asked)
      eachTick(scene)
    })
    expect(scene.cluster.timesExecuted(asked[0]!)).toBeGreaterThan(4)
    return scene
  }

  it('makes no primary look late, although that ignores the first copy', () => {
    expect(repeating().state.tenure.lateTicks).toBe(0)
  })

  it('causes no report if the backup no longer remembers that request', () => {
    const scene = repeating(({ state }) => state.justExecuted.clear())
    expect(scene.state.tenure.lateTicks).toBeGreaterThan(2.5 * T)
    expect(scene.reporters).toEqual([])
  })
})

describe('a faulty backup', () => {
  it('causes no vote with a backlog that it sends to the other backups', { tags: 'slow' }, () => {
    // The primary needs 6T for both backlogs, which is the whole limit of a large request.
    const scene = slowScene({ batchRequestsMax: 1 })
    for (const id of ['n2', 'n3']) scene.forward('n4', id, scene.signed(FAULTY_KEY, 3 * T, 70_000))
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

  it('causes none with small commands for the seqs of large ones that the primary has', () => {
    const scene = slowScene({ batchBytesMax: 5_000 })
    const large = scene.signed(FAULTY_KEY, 5 * T, 4_000)
    const shortened = (bytes: number) =>
      large.map((one) => ({ ...one, command: new Uint8Array(bytes) }))
    scene.forward('n4', 'n1', large)
    scene.forward('n4', 'n2', shortened(1))
    scene.forward('n4', 'n3', shortened(3_500))
    scene.cluster.pass(4 * T)
    expect([...scene.noted('request-timed-out'), ...scene.noted('request-starved')]).toEqual([])
    expect(scene.state.waiting.size).toBe(0)
  })

  it('causes none by replacing those small commands with larger ones again', () => {
    const scene = slowScene({ batchBytesMax: 5_000 })
    const large = scene.signed(FAULTY_KEY, 5 * T, 4_000)
    const shortened = (bytes: number) =>
      large.map((one) => ({ ...one, command: new Uint8Array(bytes) }))
    scene.forward('n4', 'n1', large)
    for (const id of ['n2', 'n3']) {
      scene.forward('n4', id, shortened(400))
      scene.forward(id, 'n1', shortened(400))
    }
    scene.cluster.pass(1)
    scene.propose(['n1'], shortened(3_999))
    scene.cluster.pass(T)
    expect(scene.state.waiting.size).toBe(0)
  })

  it('causes none if the next primary got the small commands while it was a backup', () => {
    const scene = slowScene({ batchBytesMax: 5_000 })
    const large = scene.signed(FAULTY_KEY, 5 * T, 4_000)
    const small = large.map((one) => ({ ...one, command: new Uint8Array(1) }))
    scene.forward('n4', 'n2', large)
    scene.forward('n3', 'n2', small)
    scene.propose(['n3', 'n4'], small)
    scene.cluster.replica('n1').crash()
    for (let tick = 0; tick < 20 * T && scene.state.view === 0; tick++) scene.cluster.pass(1)
    scene.cluster.pass(T)
    expect([scene.state.view, scene.state.waiting.size]).toEqual([1, 0])
  })

  it('causes none with a shorter command whose signatures make it too large for a batch', () => {
    const scene = slowScene({ batchBytesMax: 5_000 })
    const large = scene.signed(FAULTY_KEY, 3, 9_000)
    const twin = { command: new Uint8Array(8_999), manifest: new Uint8Array(4_096) }
    scene.forward('n4', 'n1', large)
    scene.propose(['n1'], [{ ...large[2]!, ...twin }])
    scene.cluster.pass(4 * T)
    expect(scene.state.view).toBe(0)
    expect(scene.cluster.timesExecuted(large[2]!)).toBe(1)
  })

  it('causes none with a request that it acknowledges while its peers time it', () => {
    const scene = slowScene({ batchRequestsMax: 1 })
    const [bait, ...backlog] = scene.signed(FAULTY_KEY, 10 * T)
    for (const id of ['n2', 'n3']) scene.forward('n4', id, [bait!])
    scene.execute([{ ...scene.signed(FAULTY_KEY)[0]!, ackedThrough: 10 * T }])
    scene.cluster.pass(1)
    scene.forward('n4', 'n1', backlog)
    scene.cluster.pass(12 * T)
    expect([...scene.noted('request-timed-out'), ...scene.noted('request-starved')]).toEqual([])
    expect([scene.state.waiting.size, scene.state.waitingOf.size]).toEqual([0, 0])
  })

  it('gets one flow for the last writes of all idle clients', { tags: 'slow' }, () => {
    const scene = slowScene({ batchRequestsMax: 1, batchBytesMax: 6_400 })
    const writes = Array.from({ length: 4 * T }, (_, i) => scene.signed(3 + i, 2, 200)).flat()
    for (const write of writes) {
      scene.execute([write])
      scene.cluster.pass(1)
    }
    // Twice, as a replica ignores the first late copy.
    for (const _ of [1, 2]) scene.forward('n4', 'n1', writes)
    const asked = scene.signed(MODEST_KEY, 1, 500)
    scene.propose(scene.backups, asked)
    scene.cluster.pass(T)
    expect(scene.cluster.timesExecuted(asked[0]!)).toBe(1)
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
