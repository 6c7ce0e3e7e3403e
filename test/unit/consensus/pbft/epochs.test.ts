import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import type {
  Checkpoint,
  Commit,
  Prepare,
  StableCheckpoint,
  ViewChange,
} from '../../../../src/consensus/pbft/messages.js'
import type { WalRecord } from '../../../../src/consensus/pbft/records.js'
import {
  PbftCluster,
  type PbftFlight,
  signed,
  withoutArrival,
} from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

function propose(c: PbftCluster, requests: readonly Request[]): void {
  for (const replica of c.up) replica.step({ type: 'Propose', requests })
}

/**
 * A cluster that has executed the key change at index 2, but has no stable checkpoint there yet, so its first
 * epoch is ending. `later` was committed at 3 before.
 */
function ending(later: readonly Request[] = []) {
  const c = new PbftCluster(4)
  c.meet()
  c.ask(c.ids, 1)
  c.settle()
  const sent: PbftFlight[] = []
  const held: PbftFlight[] = []
  c.tamper = (flight) => {
    const { message } = flight
    sent.push(flight)
    const isHeld = later.length > 0 && message.type === 'Commit' && message.index === 2
    if (isHeld) held.push(flight)
    return isHeld || message.type === 'Checkpoint' ? [] : [flight]
  }
  propose(c, [c.keyChange('n2', 1)])
  if (later.length > 0) propose(c, later)
  c.settle()
  c.flights.push(...held)
  c.settle()
  return { c, sent }
}

function end(c: PbftCluster): void {
  c.tamper = (flight) => [flight]
  c.pass(6)
}

describe('an epoch that ends with the index that changes a key', () => {
  it('is followed by the next one, in which the cluster continues', () => {
    const { c } = ending()
    end(c)
    for (const { core } of c.replicas) {
      expect(core.state).toMatchObject({ epoch: 1, view: 1_000_000, active: true, ending: null })
      expect(core.state.stable.index).toBe(2)
    }
    const [next] = c.ask(['n3'])
    c.pass(3)
    expect(c.indicesOf(next!)).toEqual([3])
  })

  it('leaves the first view of the next one at once if the new key is its primary', () => {
    const c = new PbftCluster(4)
    c.meet()
    propose(c, [c.keyChange('n1', 1)])
    c.settle()
    c.replica('n1').crash()
    const [next] = c.ask(['n3'])
    c.settle()
    expect(c.timesExecuted(next!)).toBe(1)
    for (const { core, notes } of c.up) {
      expect(core.state).toMatchObject({ view: 1_000_001, active: true })
      expect(notes).not.toContain('request-timed-out')
    }
  })

  it.each(['n1', 'n2'])(
    'ends within a view change that alone has its checkpoint: a key for %s',
    (id) => {
      const c = new PbftCluster(4)
      const shown = new Map<string, Checkpoint>()
      c.meet()
      c.tamper = (flight) => {
        const { from, message } = flight
        if (message.type === 'Checkpoint') shown.set(from, message)
        const isWithheld = message.type === 'Checkpoint' || message.type === 'StableCheckpoint'
        return isWithheld || (from === 'n4' && message.type === 'ViewChange') ? [] : [flight]
      }
      propose(c, [c.keyChange(id, 1)])
      c.settle()
      const checkpoints = [...shown.values()].slice(0, 3)
      const fields = { view: 1, stable: 1, checkpoints, prepared: [], sender: 'n4' }
      const message = signed<ViewChange>({ type: 'ViewChange', ...fields })
      c.replica('n2').step({ type: 'Receive', from: 'n4', message })
      const [next] = c.ask()
      c.pass(12)
      // Neither the new primary nor its backups have had the checkpoint in any other message.
      expect(c.replicas.map(({ core }) => core.state.epoch)).toEqual([1, 1, 1, 1])
      end(c)
      c.pass(60)
      expect(c.timesExecuted(next!)).toBe(1)
    },
  )

  it('executes nothing after that index, even if it was committed', () => {
    const later = { session: 7, seq: 1, ackedThrough: 0, command: new Uint8Array(1) }
    const { c } = ending([later])
    const n1 = c.replica('n1').core.state
    expect(n1.slots.get(3)?.committed?.[0]?.epoch).toBe(0)
    expect(n1).toMatchObject({ epoch: 0, lastExecuted: 2 })
    const n4 = c.replica('n4')
    n4.crash()
    n4.start()
    // Another view executes what is committed.
    c.pass(40)
    expect(n4.core.state).toMatchObject({ epoch: 0, lastExecuted: 2 })
    expect(n1.view).toBeGreaterThan(0)
    expect(n1).toMatchObject({ epoch: 0, lastExecuted: 2 })
    end(c)
    c.pass(60)
    expect(c.indicesOf(later)).toEqual([3])
    expect(n1.slots.get(3)?.committed?.[0]?.epoch).toBe(1)
  })

  it('is still ending after a restart', () => {
    const { c } = ending()
    const n3 = c.replica('n3')
    n3.crash()
    n3.start()
    c.pass(6)
    expect(n3.core.state).toMatchObject({ epoch: 0, lastExecuted: 2, ending: { index: 2 } })
    end(c)
    expect(n3.core.state.epoch).toBe(1)
    n3.crash()
    n3.start()
    expect(n3.core.state).toMatchObject({ epoch: 1, view: 1_000_000, lastExecuted: 2 })
  })

  it('is ending again if the disk has lost the record of its end, but not the snapshot of its last state', () => {
    const { c } = ending()
    end(c)
    const n3 = c.replica('n3')
    n3.crash()
    const isEnd = (record: WalRecord) => record.type === 'Stable' && record.end !== undefined
    n3.rewrite(n3.records.filter((record) => !isEnd(record)))
    n3.start()
    expect(n3.core.state).toMatchObject({ epoch: 0, lastExecuted: 2, ending: { index: 2 } })
  })

  it('offers its last state to others only in the next epoch', () => {
    const { c, sent } = ending()
    const votes = () =>
      sent.flatMap(({ message: m }) => (m.type === 'SnapshotVote' && m.index === 2 ? [m] : []))
    expect(votes()).toEqual([])
    c.tamper = (flight) => {
      sent.push(flight)
      return [flight]
    }
    c.pass(6)
    expect(new Set(votes().map(({ epoch, index }) => `${epoch} ${index}`))).toEqual(
      new Set(['1 2']),
    )
  })

  it('offers an earlier state until then, as a replica without a state may be needed to end it', () => {
    const c = new PbftCluster(4)
    c.meet()
    propose(c, [c.keyChange('n4', 1)])
    c.pass(5)
    c.replace('n4', 1).crash()
    c.isolate('n4')
    for (let i = 0; i < 20; i++) {
      c.ask(['n1', 'n2', 'n3'])
      c.settle()
    }
    c.tamper = (flight) => (flight.message.type === 'Checkpoint' ? [] : [flight])
    propose(c, [c.keyChange('n2', 2)])
    c.settle()
    expect(c.replica('n1').core.state).toMatchObject({ epoch: 1, ending: { change: { epoch: 2 } } })
    c.replica('n2').crash()
    c.heal()
    end(c)
    c.pass(100)
    expect(c.up.map(({ core }) => core.state.epoch)).toEqual([2, 2, 2])
  })

  it('begins to end only when a replica without a state can get the one before it', () => {
    const c = new PbftCluster(4)
    c.meet()
    c.replica('n4').crash()
    for (let i = 0; i < 20; i++) {
      c.ask(['n1', 'n2', 'n3'])
      c.settle()
    }
    // In the next epoch n1 and n2 have different files, and n3 is faulty and signs no state.
    const n2 = c.replica('n2')
    n2.writesSnapshots = false
    c.tamper = (flight) => {
      const { from, message: m } = flight
      const isOfState = m.type === 'SnapshotVote' || m.type === 'Checkpoint'
      const isHeld = m.type === 'SnapshotProof' || (isOfState && m.epoch === 1)
      return from === 'n3' && isHeld ? [] : [flight]
    }
    propose(c, [c.keyChange('n4', 1)])
    c.pass(5)
    c.replace('n4', 1).crash()
    c.isolate('n4')
    propose(c, [c.keyChange('n3', 2)])
    c.settle()
    c.replica('n3').crash()
    // The restart forgets the votes for the file of n2.
    n2.crash()
    n2.start()
    n2.writesSnapshots = true
    c.heal()
    c.pass(200)
    expect(c.up.map(({ core }) => core.state.epoch)).toEqual([2, 2, 2])
  })

  it('ends although a replica has missed the votes for the state before it', () => {
    const c = new PbftCluster(4)
    c.meet()
    c.ask(c.ids, 1)
    c.settle()
    for (const id of ['n1', 'n3']) c.replica(id).writesSnapshots = false
    c.tamper = (flight) => {
      const { from, to, message } = flight
      return from === 'n4' && (to === 'n2' || message.type === 'Checkpoint')
        ? []
        : [withoutArrival(flight)]
    }
    propose(c, [c.keyChange('n4', 1)])
    c.settle()
    c.replica('n4').crash()
    for (const replica of c.up) replica.writesSnapshots = true
    expect(c.up.map(({ core }) => core.state.lastExecuted)).toEqual([2, 1, 2])
    end(c)
    c.pass(200)
    expect(c.up.map(({ core }) => core.state.epoch)).toEqual([1, 1, 1])
  })

  it('causes a view change if Q replicas cannot show its last state', () => {
    const { c } = ending()
    c.pass(40)
    expect(c.replica('n1').core.state).toMatchObject({ epoch: 0 })
    expect(c.replica('n1').core.state.view).toBeGreaterThan(0)
    end(c)
    c.pass(60)
    expect(c.replicas.map(({ core }) => core.state.epoch)).toEqual([1, 1, 1, 1])
  })
})

describe('the next epoch', () => {
  it('does not count votes of the previous one', () => {
    const { c } = ending()
    end(c)
    const n1 = c.replica('n1')
    const slot = { view: 1_000_000, index: 3, digest: '11'.repeat(32), sender: 'n2', epoch: 0 }
    n1.step({ type: 'Receive', from: 'n2', message: signed<Prepare>({ type: 'Prepare', ...slot }) })
    n1.step({ type: 'Receive', from: 'n2', message: signed<Commit>({ type: 'Commit', ...slot }) })
    expect(n1.core.state.slots.get(3)).toBeUndefined()
  })

  it('is entered by a replica that was away, but only with the key change that was executed', () => {
    const { c } = ending()
    c.isolate('n4')
    const n4 = c.replica('n4')
    n4.core.state.ending = null
    end(c)
    const [proof] = c.replica('n1').core.state.epochs
    const { checkpoints, ...last } = proof!
    const forged = { ...last.change, publicKey: new Uint8Array(32).fill(7) }
    const hear = (of: Partial<StableCheckpoint>) => {
      const message = { type: 'StableCheckpoint', checkpoints, end: last, ...of } as const
      n4.step({ type: 'Receive', from: 'n1', message })
    }
    hear({ end: { ...last, change: forged } })
    hear({ checkpoints: checkpoints.slice(1) })
    expect(n4.core.state.epoch).toBe(0)
    c.heal()
    c.replica('n1').step({ type: 'Receive', from: 'n4', message: status({ executed: 2 }) })
    c.settle()
    expect(n4.core.state.epoch).toBe(1)
  })

  it('continues after all have lost power with a full window, which ends with a checkpoint', () => {
    const { c } = ending()
    end(c)
    c.tamper = (flight) => (flight.message.type === 'Checkpoint' ? [] : [flight])
    for (let i = 0; i < 12; i++) {
      c.ask()
      c.settle()
    }
    expect(c.replicas.map(({ core }) => core.state.lastExecuted)).toEqual([8, 8, 8, 8])
    for (const { core } of c.replicas) {
      const stuckTicks = core.state.options.viewChangeTicksMax
      core.state.askedInVainElapsed = stuckTicks
      core.state.servedFrom.set('n4', { index: 0, again: 1, stuckTicks })
    }
    c.pass(1)
    expect(c.replicas.map(({ core }) => core.state.snapshot?.index)).toEqual([8, 8, 8, 8])
    for (const replica of c.replicas) replica.crash()
    for (const replica of c.replicas) replica.start()
    end(c)
    const [next] = c.ask()
    c.pass(60)
    expect(c.timesExecuted(next!)).toBe(1)
  })

  it('has the new replica instead of the lost one, and counts its votes', () => {
    const c = new PbftCluster(4)
    c.meet()
    c.replica('n2').crash()
    c.ask(['n1'], 5)
    c.settle()
    propose(c, [c.keyChange('n2', 1)])
    c.pass(5)
    c.replace('n2', 1).crash()
    c.pass(60)
    const { state } = c.replica('n2').core
    expect(state).toMatchObject({ epoch: 1, active: true, mute: false })
    expect(state.lastExecuted).toBe(c.replica('n1').core.state.lastExecuted)
    c.replica('n4').crash()
    const [next] = c.ask(['n1'])
    c.pass(20)
    expect(c.timesExecuted(next!)).toBe(1)
  })
})
