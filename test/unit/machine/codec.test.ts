/** The hand-written codecs give the same result as the generated code. */
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { finish } from '../../../src/base/steps.js'
import {
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeResponse,
  TxnResponse,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { compareLeases, isLeaseId } from '../../../src/machine/kv/lease-id.js'
import { PutFields } from '../../../src/machine/kv/put-fields.js'
import {
  decodeResult,
  encodeError,
  encodePutReply,
  encodeReply,
  type Reply,
  withEncodedSize,
} from '../../../src/machine/kv/replies.js'
import { TOMBSTONE, type Version, versionOf } from '../../../src/machine/kv/version.js'
import { b, t } from './helpers.js'

const natural = fc.oneof(fc.nat(300), fc.maxSafeNat())
const revisions = fc.oneof(
  fc.integer({ min: 1, max: 300 }),
  fc.maxSafeNat().filter((n) => n > 0),
)
const bytes = fc.uint8Array({ maxLength: 200 })
const lease = fc.oneof(
  fc.constant('0'),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map(String),
)

const versions = fc
  .record({ key: bytes, value: bytes, create: natural, mod: natural, version: natural, lease })
  .map(({ key, value, ...fields }) => versionOf({ ...fields, key: t(key), sub: 0 }, value))

const kvOf = (v: Version) => ({
  key: b(v.key),
  createRevision: v.create,
  modRevision: v.mod,
  version: v.version,
  value: new Uint8Array(v.value),
  lease: v.lease,
})
const header = (revision: number) => ({ clusterId: '0', memberId: '0', revision, raftTerm: 0 })
const encoded = (reply: Reply): Uint8Array => finish(encodeReply(reply))
const message = (result: Uint8Array): Uint8Array => {
  expect(result[0]).toBe(0)
  return result.subarray(1)
}

/** The generated encoder omits zeros. The hand-written one writes numbers that are never zero for an existing key. */
const live = (v: Version): boolean => v.create > 0 && v.mod > 0 && v.version > 0 && v.key !== ''

describe('replies are encoded like the generated code', () => {
  test('for Range', () => {
    fc.assert(
      fc.property(
        fc.array(versions),
        fc.boolean(),
        fc.boolean(),
        natural,
        (list, keysOnly, more, count) => {
          const kvs = list.filter(live)
          const ours = encoded(
            withEncodedSize({ type: 'Range', revision: 5, kvs, keysOnly, more, count }),
          )
          const full = kvs.map(kvOf).map((kv) => (keysOnly ? { ...kv, value: b('') } : kv))
          const theirs = { header: header(5), kvs: full, more, count }
          expect(message(ours)).toEqual(RangeResponse.encode(theirs).finish())
        },
      ),
    )
  })

  test('for Put', () => {
    fc.assert(
      fc.property(fc.option(versions), revisions, (version, revision) => {
        const prev = version !== null && live(version) ? version : null
        const theirs = { header: header(revision), prevKv: prev === null ? undefined : kvOf(prev) }
        const wanted = PutResponse.encode(theirs).finish()
        expect(message(encoded(withEncodedSize({ type: 'Put', revision, prev })))).toEqual(wanted)
        if (prev === null) expect(message(encodePutReply(revision))).toEqual(wanted)
      }),
    )
  })

  test('for DeleteRange', () => {
    fc.assert(
      fc.property(fc.array(versions), natural, (list, deleted) => {
        const prevs = list.filter(live)
        const ours = encoded(
          withEncodedSize({ type: 'DeleteRange', revision: 300, deleted, prevs }),
        )
        const theirs = { header: header(300), deleted, prevKvs: prevs.map(kvOf) }
        expect(message(ours)).toEqual(DeleteRangeResponse.encode(theirs).finish())
      }),
    )
  })

  test('for Txn, also nested', () => {
    fc.assert(
      fc.property(versions.filter(live), natural, fc.boolean(), (kv, count, succeeded) => {
        const range = withEncodedSize({
          type: 'Range',
          revision: 9,
          kvs: [kv],
          keysOnly: false,
          more: true,
          count,
        })
        const put = withEncodedSize({ type: 'Put', revision: 9, prev: kv })
        const gone = withEncodedSize({ type: 'DeleteRange', revision: 9, deleted: 0, prevs: [] })
        const inner = withEncodedSize({
          type: 'Txn',
          revision: null,
          succeeded,
          responses: [put, gone],
        })
        const empty = withEncodedSize({
          type: 'Txn',
          revision: null,
          succeeded: false,
          responses: [],
        })
        const ours = withEncodedSize({
          type: 'Txn',
          revision: 9,
          succeeded,
          responses: [range, inner, empty],
        })
        const h = header(9)
        const theirs: TxnResponse = {
          header: h,
          succeeded,
          responses: [
            {
              response: {
                $case: 'responseRange',
                value: { header: h, kvs: [kvOf(kv)], more: true, count },
              },
            },
            {
              response: {
                $case: 'responseTxn',
                value: {
                  header: header(0),
                  succeeded,
                  responses: [
                    { response: { $case: 'responsePut', value: { header: h, prevKv: kvOf(kv) } } },
                    {
                      response: {
                        $case: 'responseDeleteRange',
                        value: { header: h, deleted: 0, prevKvs: [] },
                      },
                    },
                  ],
                },
              },
            },
            {
              response: {
                $case: 'responseTxn',
                value: { header: header(0), succeeded: false, responses: [] },
              },
            },
          ],
        }
        expect(message(encoded(ours))).toEqual(TxnResponse.encode(theirs).finish())
      }),
    )
  })

  test('errors are decoded as they were encoded', () => {
    const error = { code: 11, message: 'etcdserver: ünïcode' }
    expect(decodeResult(encodeError(error))).toEqual({ ok: false, error })
    expect(decodeResult(b(''))).toBeNull()
    expect(decodeResult(b('\x11'))).toBeNull()
  })
})

describe('PutFields', () => {
  const fields = new PutFields()
  const read = (m: Uint8Array) =>
    fields.read(m, 0) && {
      key: t(m.subarray(fields.keyFrom, fields.keyTo)),
      value: t(m.subarray(fields.valueFrom, fields.valueTo)),
      lease: '0',
      prevKv: fields.prevKv,
      ignoreValue: fields.ignoreValue,
      ignoreLease: fields.ignoreLease,
    }
  const generated = (m: Uint8Array) => {
    const p = PutRequest.decode(m)
    return { ...p, key: t(p.key), value: t(p.value) }
  }

  test('decodes the same as the generated code, or leaves the decoding to it', () => {
    const puts = fc.record({
      key: bytes,
      value: fc.uint8Array({ maxLength: 2000 }),
      lease,
      prevKv: fc.boolean(),
      ignoreValue: fc.boolean(),
      ignoreLease: fc.boolean(),
    })
    fc.assert(
      fc.property(puts, (p) => {
        const m = PutRequest.encode(p).finish()
        const ours = read(m)
        if (p.lease !== '0') expect(ours).toBe(false)
        else expect(ours).toEqual(generated(m))
      }),
    )
  })

  test('decodes unordered fields the same as the generated code', () => {
    let agreed = 0
    const tags = fc.constantFrom(0x0a, 0x12, 0x0a, 0x12, 0x18, 0x20, 0x28, 0x30, 0x38)
    const field = fc
      .tuple(tags, fc.uint8Array({ maxLength: 4 }))
      .map(([tag, content]) =>
        tag === 0x0a || tag === 0x12
          ? [tag, content.length, ...content]
          : [tag, (content[0] ?? 1) & 1],
      )
    fc.assert(
      fc.property(fc.array(field), fc.uint8Array({ maxLength: 2 }), (list, tail) => {
        const m = Uint8Array.from([...list.flat(), ...tail])
        const ours = read(m)
        if (ours === false) return
        agreed++
        expect(ours).toEqual(generated(m))
      }),
      { numRuns: 3000 },
    )
    expect(agreed).toBeGreaterThan(200)
  })
})

describe('leaves', () => {
  test('lease ids are compared as signed 64-bit integers', () => {
    expect(Math.sign(compareLeases('9', '10'))).toBe(-1)
    expect(compareLeases('-1', '0')).toBeLessThan(0)
    expect(compareLeases('9223372036854775807', '9223372036854775806')).toBeGreaterThan(0)
    expect(['0', '-1', '9223372036854775807', '-9223372036854775808'].every(isLeaseId)).toBe(true)
    expect(['', '-0', '00', '1x', '9223372036854775808', '-'].some(isLeaseId)).toBe(false)
  })

  test('a deletion has no value', () => {
    const fields = { key: 'a', mod: 2, sub: 0, ...TOMBSTONE }
    const gone = versionOf(fields, null)
    expect([gone.deleted, gone.value.length]).toEqual([true, 0])
    const empty = versionOf(fields, b(''))
    expect(empty.deleted).toBe(false)
  })
})
