/** A primary that logged a malformed batch under 0.6.0 has signed a proposal, and must not forget that vote. */
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { inspect, recordsOf } from '../../../../src/cli/wal-view/wal-view.js'
import { coreCrypto } from '../../../../src/consensus/authentication/keyring.js'
import { batchDigest } from '../../../../src/consensus/pbft/encoding.js'
import {
  DEFAULT_OPTIONS,
  type Pbft,
  pbft,
  type WalRecord,
} from '../../../../src/consensus/pbft/index.js'
import { checkState } from '../../../../src/consensus/pbft/invariants.js'
import type { Proposed } from '../../../../src/consensus/pbft/messages.js'
import { batchAt } from '../../../../src/consensus/pbft/slot.js'
import { isWellFormed } from '../../../../src/consensus/request-validation.js'
import { readKeyFile } from '../../../../src/crypto/key-file.js'
import { nodeSuite } from '../../../../src/crypto/node.js'
import {
  CORRECT_REPLICAS,
  MALFORMED_COMMAND,
  unpackHaltedCluster,
} from '../../../support/halted-cluster.js'

type Accepted = Extract<WalRecord, { type: 'Accepted' }>

/** 0.6.0 could not decode a malformed request in a batch with the flag `enables`. */
function wasUnreadable(record: WalRecord): record is Accepted {
  return (
    record.type === 'Accepted' &&
    record.batch?.requests.some((one) => one.enables && !isWellFormed(one)) === true
  )
}

async function readLog(id: string) {
  const root = unpackHaltedCluster()
  const { recovered, identity, refusal } = await inspect(join(root, id, 'wal'))
  expect([refusal, recovered.damage]).toEqual([null, null])
  const records = recordsOf(recovered, pbft)
  const malformed = records.filter(wasUnreadable)
  expect(malformed).not.toEqual([])
  const crypto = coreCrypto(nodeSuite, readKeyFile(join(root, `pki/${id}.key`)))
  // With the default, a primary would propose nothing while the malformed batch is not prepared.
  const unpreparedIndices = DEFAULT_OPTIONS.pipelineIndices
  const options = { ...DEFAULT_OPTIONS, unpreparedIndices, crypto, clusterId: identity!.clusterId }
  return { items: recovered.items, records, malformed, options }
}

/** Returns the log with which the core replaces a corrupted one, as it is read from disk. */
function rewrittenLog(core: Pbft): WalRecord[] {
  const [persist] = core.step({ type: 'LogDamaged' })
  if (persist?.type !== 'Persist' || persist.replacesLog !== true)
    throw new Error('the log was not rewritten')
  return pbft.decodeRecords(pbft.encodeRecords([core.stateRecord(), ...persist.records]))!
}

/** Submits a new request, and returns the proposals that the core signs for it. */
function proposeNext(core: Pbft): Proposed[] {
  const requests = [{ session: 99, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }]
  return core
    .step({ type: 'Propose', requests })
    .flatMap((effect) => (effect.type === 'Persist' ? effect.records : []))
    .flatMap((record) => (record.type === 'Accepted' ? [record.proposed] : []))
}

describe.each(CORRECT_REPLICAS)('%s', (id) => {
  const self = { id, seed: 1, incarnation: 2 }
  let log: Awaited<ReturnType<typeof readLog>>
  beforeEach(async () => {
    log ??= await readLog(id)
  })

  function recover(records: readonly WalRecord[]): Pbft {
    const { core } = pbft.recover(records, self, log.options)
    expect(checkState(core.state)).toBe(null)
    expect(core.state.mute).toBe(false)
    return core
  }

  it('decodes every record, and encodes it to the stored bytes', () => {
    for (const item of log.items) {
      if (item.kind === 'lost' || item.kind === 'shape' || item.kind === 'mark') continue
      const stored = new Uint8Array(item.payload)
      // The clone bypasses the cache of encoded batches.
      expect(pbft.encodeRecords(structuredClone(pbft.decodeRecords(stored)!))).toEqual(stored)
    }
  })

  it('reads its malformed batches with the digests that it signed', () => {
    for (const { proposed, batch } of log.malformed) {
      const request = batch?.requests.find((one) => !isWellFormed(one))
      expect(request).toMatchObject({ session: 0, command: MALFORMED_COMMAND })
      const digest = batchDigest(nodeSuite.digest, log.options.clusterId, structuredClone(batch))
      expect(proposed).toMatchObject({ sender: id, digest })
    }
  })

  it('applies the malformed request that 0.6.0 committed, still without `enables`', () => {
    const { effects } = pbft.recover(log.records, self, log.options)
    const applied = effects
      .flatMap((effect) => (effect.type === 'Apply' ? effect.entries : []))
      .flatMap(({ requests }) => requests.filter((one) => !isWellFormed(one)))
    expect(applied).toMatchObject([{ session: 0, command: MALFORMED_COMMAND }])
    expect(applied[0]).not.toHaveProperty('enables')
  })

  it('would propose another batch for the same view and index without that record', () => {
    for (const record of log.malformed) {
      const { view, index } = record.proposed
      const core = recover(log.records.slice(0, log.records.indexOf(record)))
      expect(proposeNext(core)).toMatchObject([{ view, index }])
    }
  })

  describe.each([
    ['a restart', recover],
    [
      'a log rewrite and a restart',
      (records: WalRecord[]) => recover(rewrittenLog(recover(records))),
    ],
  ])('after %s', (_, restart) => {
    it('in the view of a malformed proposal, keeps it and proposes at the next index', () => {
      for (const record of log.malformed) {
        const { view, index, digest } = record.proposed
        const core = restart(log.records.slice(0, log.records.indexOf(record) + 1))
        expect(proposeNext(core)).toMatchObject([{ view, index: index + 1 }])
        const slot = core.state.slots.get(index)
        expect(slot?.proposed).toEqual(record.proposed)
        expect(batchAt(slot, digest)).toEqual(record.batch)
      }
    })

    it('with its whole log, keeps the batches and does not return to their views', () => {
      const core = restart(log.records)
      expect(proposeNext(core)).toEqual([])
      for (const { proposed, batch } of log.malformed) {
        expect(core.state.view).toBeGreaterThan(proposed.view)
        expect(batchAt(core.state.slots.get(proposed.index), proposed.digest)).toEqual(batch)
      }
    })
  })
})
