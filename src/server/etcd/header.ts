/**
 * The header of every response. The state machine writes the revision only, so that its result is
 * the same on all nodes. The other fields are inserted into the encoded response.
 */

import { BinaryWriter } from '@bufbuild/protobuf/wire'
import { EMPTY, setBytes, suffixOf } from '../../base/bytes.js'
import { replaceHead } from '../../base/margins.js'
import { copyInto, type Steps } from '../../base/steps.js'
import type { ResponseHeader } from '../../gen/etcd/api/etcdserverpb/rpc.js'

/** The protobuf tag of a response's header (field 1). */
const HEADER_TAG = 0x0a
/** The offset of the header's content, after its tag and length. */
const HEADER_AT = 2
const REVISION_TAG = 0x18
const TERM_TAG = 0x20

export class Headers {
  readonly #cluster: string
  readonly #member: string
  /** The header's cluster id and member id (fields 1 and 2), already encoded. */
  readonly #who: Uint8Array
  readonly #term: () => number
  /** The term of the last response, and its encoding as the header's field 4. */
  #lastTerm = 0
  #termField: Uint8Array = EMPTY
  #last: ResponseHeader | null = null

  constructor(ids: { readonly cluster: string; readonly member: string }, term: () => number) {
    this.#cluster = ids.cluster
    this.#member = ids.member
    const writer = new BinaryWriter()
    writer.uint32(0x08).uint64(ids.cluster).uint32(0x10).uint64(ids.member)
    this.#who = writer.finish()
    this.#term = term
  }

  /** Returns the header for a revision. The object is cached, so the caller must not modify it. */
  of(revision: number): ResponseHeader {
    const raftTerm = this.#term()
    if (this.#last?.revision !== revision || this.#last.raftTerm !== raftTerm)
      this.#last = { clusterId: this.#cluster, memberId: this.#member, revision, raftTerm }
    return this.#last
  }

  /** Adds the ids and the term to a state machine response, whose header has at most a revision. */
  complete(response: Uint8Array): Uint8Array {
    const term = this.#term()
    if (term !== this.#lastTerm) {
      this.#lastTerm = term
      const field = new BinaryWriter().uint32(TERM_TAG).uint64(term)
      this.#termField = term === 0 ? EMPTY : field.finish()
    }
    const who = this.#who
    const end = headerEnd(response)
    const revisionBytes = Math.max(0, end - HEADER_AT)
    const length = who.length + revisionBytes + this.#termField.length
    const out = new Uint8Array(HEADER_AT + length + response.length - end)
    out[0] = HEADER_TAG
    out[1] = length
    setBytes(out, HEADER_AT, who)
    for (let at = HEADER_AT; at < end; at++) out[who.length + at] = response[at] as number
    setBytes(out, HEADER_AT + who.length + revisionBytes, this.#termField)
    if (end < response.length) out.set(suffixOf(response, end), HEADER_AT + length)
    return out
  }

  /**
   * Like `complete`, but overwrites the start of a machine result, status byte included, instead of
   * copying it. Returns null if the result's buffer has no spare bytes in front.
   */
  completeInPlace(result: Uint8Array): Uint8Array | null {
    const end = 1 + headerEnd(result.subarray(1))
    return replaceHead(result, end, this.complete(result.subarray(1, end)))
  }

  /** Like `complete`, but copies a large response in steps. */
  *completeInSteps(response: Uint8Array): Steps<Uint8Array> {
    const end = headerEnd(response)
    const header = this.complete(response.subarray(0, end))
    const out = new Uint8Array(header.length + response.length - end)
    out.set(header)
    yield* copyInto(out, header.length, response.subarray(end))
    return out
  }
}

/** Returns the revision in a response of the state machine, or 0. */
export function revisionOf(response: Uint8Array): number {
  let revision = 0
  if (response[HEADER_AT] === REVISION_TAG)
    for (let at = headerEnd(response) - 1; at > HEADER_AT; at--)
      revision = revision * 128 + ((response[at] ?? 0) & 0x7f)
  return revision
}

/** Returns the offset after the response's header, whose length always fits into one byte. */
function headerEnd(response: Uint8Array): number {
  return response[0] === HEADER_TAG ? HEADER_AT + (response[1] ?? 0) : 0
}
