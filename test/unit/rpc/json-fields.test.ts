/** The gateway prints the same JSON as the protobuf library. */
import {
  createFileRegistry,
  type DescField,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  ScalarType,
  toBinary,
  toJsonString,
} from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { ETCD_DESCRIPTORS } from '../../../src/gen/etcd/descriptors.js'
import { jsonOf } from '../../../src/rpc/http/json-fields.js'

const DEPTH_MAX = 4
const descriptors = fromBinary(FileDescriptorSetSchema, Buffer.from(ETCD_DESCRIPTORS, 'base64'))
const responses = [...createFileRegistry(descriptors)].flatMap((type) =>
  type.kind === 'service' ? type.methods.map(({ output }) => output) : [],
)

/** A new type of field has no entry here, and fails the test. */
const SCALARS: Partial<Record<ScalarType, fc.Arbitrary<JsonValue>>> = {
  [ScalarType.BOOL]: fc.boolean(),
  [ScalarType.UINT32]: fc.nat(),
  [ScalarType.INT64]: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String),
  [ScalarType.UINT64]: fc.bigInt(0n, 2n ** 64n - 1n).map(String),
  [ScalarType.STRING]: fc.oneof(fc.string(), fc.constant('"\\\n\0é😀')),
  [ScalarType.BYTES]: fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('base64')),
}

function valuesOf(field: DescField, depth: number): fc.Arbitrary<JsonValue> {
  if (field.message !== undefined) return messagesOf(field.message, depth + 1)
  // Some of these numbers have no name.
  if (field.enum !== undefined) return fc.nat(5)
  return SCALARS[field.scalar!]!
}

function messagesOf(schema: DescMessage, depth = 0): fc.Arbitrary<JsonValue> {
  if (depth > DEPTH_MAX) return fc.constant({})
  const entryOf = (field: DescField) => {
    const values = valuesOf(field, depth)
    const all = field.fieldKind === 'list' ? fc.array(values, { maxLength: 3 }) : values
    return all.map((value) => ({ [field.name]: value }))
  }
  const members = schema.members.map((one) =>
    fc.option(fc.oneof(...(one.kind === 'oneof' ? one.fields : [one]).map(entryOf))),
  )
  return fc.tuple(...members).map((entries) => Object.assign({}, ...entries))
}

it('prints every type of response as the library does', () => {
  for (const schema of new Set(responses)) {
    const isSame = (json: JsonValue) => {
      const message = fromJson(schema, json)
      const expected = toJsonString(schema, message, { useProtoFieldName: true })
      expect(jsonOf(schema, toBinary(schema, message))).toBe(expected)
    }
    fc.assert(fc.property(messagesOf(schema), isSame), { seed: 1, numRuns: 15 })
  }
})
