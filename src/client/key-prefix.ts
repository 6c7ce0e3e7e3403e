/** Adds a client's `keyPrefix` to the keys of requests, and removes it from those of responses. */
import { concat, equalBytes } from '../base/bytes.js'
import type {
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../gen/etcd/api/mvccpb/kv.js'
import { ClientError } from './errors.js'
import { type Bytes, prefixEnd, toBytes } from './kv.js'

export class KeyPrefix {
  readonly #prefix: Uint8Array

  private constructor(prefix: Uint8Array) {
    this.#prefix = prefix
  }

  /** Returns null if the prefix is empty. */
  static of(prefix: Bytes = ''): KeyPrefix | null {
    const bytes = new Uint8Array(toBytes(prefix, 'keyPrefix'))
    return bytes.length === 0 ? null : new KeyPrefix(bytes)
  }

  put(request: PutRequest): PutRequest {
    return { ...request, key: this.#added(request.key) }
  }

  /** Prefixes a key range. An open-ended range is limited to the end of the prefix. */
  span<T extends { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }>(request: T): T {
    const { rangeEnd } = request
    const key = this.#added(request.key)
    if (rangeEnd.length === 0) return { ...request, key }
    const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0
    return { ...request, key, rangeEnd: isOpen ? prefixEnd(this.#prefix) : this.#added(rangeEnd) }
  }

  txn({ compare, success, failure }: TxnRequest): TxnRequest {
    return {
      compare: compare.map((one) => this.span(one)),
      success: success.map((one) => this.#op(one)),
      failure: failure.map((one) => this.#op(one)),
    }
  }

  fromKv(kv: KeyValue): KeyValue {
    return { ...kv, key: kv.key.subarray(this.#prefix.length) }
  }

  /** Removes the prefix from each key, and omits keys that do not have it. */
  fromKeys(keys: readonly Uint8Array[]): Uint8Array[] {
    const { length } = this.#prefix
    return keys
      .filter((key) => key.length > length && equalBytes(key.subarray(0, length), this.#prefix))
      .map((key) => key.subarray(length))
  }

  fromPut(response: PutResponse): PutResponse {
    return { ...response, prevKv: response.prevKv && this.fromKv(response.prevKv) }
  }

  fromRange(response: RangeResponse): RangeResponse {
    return { ...response, kvs: response.kvs.map((kv) => this.fromKv(kv)) }
  }

  fromDelete(response: DeleteRangeResponse): DeleteRangeResponse {
    return { ...response, prevKvs: response.prevKvs.map((kv) => this.fromKv(kv)) }
  }

  fromTxn(response: TxnResponse): TxnResponse {
    return { ...response, responses: response.responses.map((one) => this.#fromOp(one)) }
  }

  #added(key: Uint8Array): Uint8Array {
    // The cluster rejects an empty key, but would accept it once the prefix is added.
    if (key.length === 0) throw new ClientError('InvalidRequest', 'etcdserver: key is not provided')
    return concat([this.#prefix, key])
  }

  #op({ request }: RequestOp): RequestOp {
    switch (request?.$case) {
      case 'requestPut':
        return { request: { ...request, value: this.put(request.value) } }
      case 'requestRange':
        return { request: { ...request, value: this.span(request.value) } }
      case 'requestDeleteRange':
        return { request: { ...request, value: this.span(request.value) } }
      case 'requestTxn':
        return { request: { ...request, value: this.txn(request.value) } }
      case undefined:
        return { request }
    }
  }

  #fromOp({ response }: ResponseOp): ResponseOp {
    switch (response?.$case) {
      case 'responsePut':
        return { response: { ...response, value: this.fromPut(response.value) } }
      case 'responseRange':
        return { response: { ...response, value: this.fromRange(response.value) } }
      case 'responseDeleteRange':
        return { response: { ...response, value: this.fromDelete(response.value) } }
      case 'responseTxn':
        return { response: { ...response, value: this.fromTxn(response.value) } }
      case undefined:
        return { response }
    }
  }
}
