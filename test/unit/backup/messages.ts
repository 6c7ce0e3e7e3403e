import { BinaryWriter } from '@bufbuild/protobuf/wire'

/** Encodes protobuf without a schema. The keys are the numbers of fields, and an array repeats one. */
export function message(fields: object): Uint8Array {
  const out = new BinaryWriter()
  for (const [field, values] of Object.entries(fields))
    for (const value of [values].flat()) {
      if (typeof value === 'number') out.tag(Number(field), 0).uint64(value)
      else if (typeof value === 'string') out.tag(Number(field), 2).string(value)
      else out.tag(Number(field), 2).bytes(message(value))
    }
  return out.finish()
}
