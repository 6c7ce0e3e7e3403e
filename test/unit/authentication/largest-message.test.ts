import { expect, it } from 'vitest'
import { encodeMessage } from '../../../src/consensus/pbft/codec.js'
import type { NewView, ViewChange } from '../../../src/consensus/pbft/messages.js'
import { checkpointIntervalOf, DEFAULT_OPTIONS } from '../../../src/consensus/pbft/options.js'
import { quorum } from '../../../src/consensus/pbft/quorum.js'
import { encodeRecords } from '../../../src/consensus/pbft/records.js'
import { NODES_MAX } from '../../../src/crypto/cluster-file.js'
import { COMMUNICATOR_LIMITS } from '../../../src/rpc/communicator/types.js'
import { RECORD_BYTES_MAX } from '../../../src/wal/record.js'

/**
 * A NEW-VIEW with the longest numbers and names, in which every replica shows every index of the window as
 * prepared.
 */
function largestNewView(n: number, windowIndices = 2 * checkpointIntervalOf(n)): NewView {
  const names = Array.from({ length: n }, (_, i) => String(i).padStart(63, 'n'))
  const voters = names.slice(0, quorum(n))
  const [first = ''] = voters
  const signed = { epoch: Number.MAX_SAFE_INTEGER, signature: new Uint8Array(64) }
  const digest = 'ab'.repeat(32)
  const view = Number.MAX_SAFE_INTEGER
  const index = Number.MAX_SAFE_INTEGER
  const slot = { view, index, digest, ...signed }
  const window = Array.from({ length: windowIndices })
  const prepared = window.map(() => ({
    proposed: { type: 'Proposed' as const, sender: first, ...slot },
    prepares: voters.slice(1).map((sender) => ({ type: 'Prepare' as const, sender, ...slot })),
  }))
  const checkpoints = voters.map((sender) => ({
    type: 'Checkpoint' as const,
    ...{ sender, index, digest, ...signed },
  }))
  const viewChanges = voters.map(
    (sender): ViewChange => ({
      type: 'ViewChange',
      ...{ sender, view, stable: index, checkpoints, prepared, ...signed },
    }),
  )
  const proposals = prepared.map(({ proposed }) => proposed)
  return { type: 'NewView', sender: first, view, viewChanges, proposals, ...signed }
}

/** A sender drops a larger message, and the log cannot store it: so large a cluster could never change its view. */
it.each([4, 16, 17, 19, 31, 64, NODES_MAX])(
  '17: the largest NEW-VIEW of %i replicas fits into a message and into a record of the log',
  { tags: 'slow' },
  (n) => {
    const newView = largestNewView(n)
    expect(encodeMessage(newView).length).toBeLessThan(COMMUNICATOR_LIMITS.messageBytesMax)
    // In addition to everything else that one message may contain.
    const record = encodeRecords([{ type: 'NewViewAccepted', newView }]).length
    expect(record + COMMUNICATOR_LIMITS.messageBytesMax).toBeLessThan(RECORD_BYTES_MAX)
  },
)

it('17: 31 replicas with the window of four could not change their view', { tags: 'slow' }, () => {
  const newView = largestNewView(31, DEFAULT_OPTIONS.windowIndices)
  expect(encodeMessage(newView).length).toBeGreaterThan(COMMUNICATOR_LIMITS.messageBytesMax)
})

it('up to 16 replicas have the full window, and the largest cluster has a window of one', () => {
  const { checkpointInterval, windowIndices } = DEFAULT_OPTIONS
  expect(windowIndices).toBe(2 * checkpointInterval)
  for (let n = 4; n <= 16; n++) expect(checkpointIntervalOf(n)).toBe(checkpointInterval)
  for (let n = 17; n <= NODES_MAX; n++) {
    expect(checkpointIntervalOf(n)).toBeLessThan(checkpointInterval)
    expect(checkpointIntervalOf(n)).toBeGreaterThan(1)
  }
})
