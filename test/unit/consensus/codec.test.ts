/** Raft's codec. The round trips of messages and records are in codec-properties.test.ts. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeSnapshotMeta, encodeSnapshotMeta } from '../../../src/consensus/raft/codec.js'
import { decodeEntry, encodeEntry } from '../../../src/consensus/raft/codec-parts.js'
import { type Message, raft } from '../../../src/consensus/raft/index.js'
import { snapshot } from '../../support/arbitraries/consensus.js'
import { entry, message } from '../../support/arbitraries/raft.js'

describe('the codec', () => {
  it('decodes all snapshot metadata to what was encoded', () => {
    fc.assert(
      fc.property(snapshot, (s) => {
        expect(decodeSnapshotMeta(encodeSnapshotMeta(s))).toEqual(s)
      }),
    )
  })

  it('encodes a decoded entry to the same bytes', () => {
    fc.assert(
      fc.property(entry({ index: 3, term: 2 }), (one) => {
        const bytes = encodeEntry(one)
        const read = decodeEntry(bytes)
        if (read === null) throw new Error('decodes')
        expect(encodeEntry(read)).toBe(bytes)
        expect(encodeEntry({ ...read })).toEqual(bytes)
      }),
    )
  })

  it('rejects truncated messages, and those with additional bytes', () => {
    fc.assert(
      fc.property(
        message,
        fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
        (m, at) => {
          const bytes = raft.encodeMessage(m)
          const truncated = raft.decodeMessage(bytes.slice(0, Math.floor(at * bytes.length)))
          // The users and the flag `enables` are optional suffixes of a Forward.
          if (m.type === 'Forward' && truncated !== null) expect(m).toMatchObject(truncated)
          else expect(truncated).toBe(null)
          expect(raft.decodeMessage(Uint8Array.from([...bytes, 0]))).toBe(null)
        },
      ),
      { numRuns: 300 },
    )
  })

  it('never throws on random bytes, and can encode any result', () => {
    let messages = 0
    const tagged = fc
      .tuple(fc.integer({ min: 0, max: 12 }), fc.uint8Array({ maxLength: 80 }))
      .map(([tag, rest]) => Uint8Array.from([tag, ...rest]))
    fc.assert(
      fc.property(fc.oneof(tagged, fc.uint8Array({ maxLength: 80 })), (bytes) => {
        const read = raft.decodeMessage(bytes)
        if (read !== null) {
          messages++
          raft.encodeMessage(read)
        }
        const list = raft.decodeRecords(bytes)
        if (list !== null) raft.encodeRecords(list)
        decodeEntry(bytes)
        decodeSnapshotMeta(bytes)
      }),
      { numRuns: 3000 },
    )
    expect(messages).toBeGreaterThan(0)
  })

  const hole: Message = {
    type: 'AppendEntries',
    term: 5,
    prev: { index: 3, term: 2 },
    entries: [{ index: 5, term: 2, time: 0, requests: [], configuration: null, sizeBytes: 40 }],
    leaderCommit: 0,
    round: 0,
    agreedTime: 0,
  }

  it('rejects entries that do not follow prev', () => {
    expect(raft.decodeMessage(raft.encodeMessage(hole))).toBe(null)
  })

  it('rejects entries whose terms decrease', () => {
    const entries = hole.type === 'AppendEntries' ? hole.entries : []
    const wrong = { ...hole, prev: { index: 4, term: 3 }, entries } as Message
    expect(raft.decodeMessage(raft.encodeMessage(wrong))).toBe(null)
  })

  it('rejects a list longer than its bytes without allocating it', () => {
    expect(raft.decodeRecords(Uint8Array.from([3, 0xff, 0xff, 0xff, 0x7f]))).toBe(null)
    expect(raft.decodeRecords(Uint8Array.from([6, 0xff, 0xff, 0xff, 0xff, 0x7f]))).toBe(null)
  })
})

/** Otherwise each would need its bytes twice while it is in the log. */
it('keeps a long command only within the encoding of its entry', () => {
  const command = new Uint8Array(1_000).fill(7)
  const request = { session: 1, seq: 2, ackedThrough: 1, command }
  const entry = {
    index: 1,
    term: 1,
    time: 5,
    requests: [request],
    configuration: null,
    sizeBytes: 64,
  }
  const encoded = encodeEntry(entry)
  expect(request.command).toEqual(command)
  expect(request.command.buffer).toBe(encoded.buffer)
})
