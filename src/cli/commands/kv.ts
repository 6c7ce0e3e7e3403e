/** `put`, `get`, `del` and `txn`, with etcdctl's output. */
import { once } from 'node:events'
import { EMPTY } from '../../base/bytes.js'
import type { Client, ReadOptions } from '../../client/client.js'
import { type Bytes, type RangeOptions, rangeRequest } from '../../client/kv.js'
import { rangePages } from '../../client/range-pages.js'
import type {
  RangeResponse,
  ResponseHeader,
  ResponseOp,
  TxnResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { EXIT, usageError } from '../errors.js'
import { deleteLines, putLines, rangeLines, txnLines } from '../format/etcd/fields.js'
import { deleteFields, putFields, rangeFields, txnFields } from '../format/etcd/json.js'
import { type HexFlag, printPair, printPairs } from '../format/etcd/pair.js'
import { type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { deleteJson, putJson, rangeJson, txnJson } from '../format/pairs.js'
import { print, printJson } from '../output.js'
import { leaseIdOf } from '../parse/lease-id.js'
import { parseTxn } from '../parse/txn.js'
import {
  type ClientFlags,
  endpointsOf,
  readStdin,
  readStdinText,
  withEtcd,
  withPassword,
  withSubmitter,
} from '../session.js'
import { runWrite } from '../write.js'

interface JsonFlag extends ClientFlags, WriteOutFlag, HexFlag {
  /** Prints JSON with bytes as text where possible. */
  readonly json?: boolean
}

interface Response {
  readonly header: ResponseHeader | undefined
}

function ask<T extends Response>(
  flags: JsonFlag,
  send: (client: Client) => Promise<T>,
): Promise<T> {
  return withSubmitter(flags, async (client) => withIds(await send(client), client, flags))
}

/**
 * Adds a member's ids and term for the formats that print them. A response has only the revision,
 * because it must be identical on all members. The command succeeds even if this lookup fails.
 */
async function withIds<T extends Response>(
  response: T,
  client: Client,
  flags: JsonFlag,
): Promise<T> {
  if ((flags.writeOut ?? 'simple') === 'simple') return response
  const asked = endpointsOf(flags).map((one) => client.status(one))
  const status = await Promise.any(asked).catch(() => null)
  const { etcdClusterId: clusterId = '0', etcdMemberId: memberId = '0', term = 0 } = status ?? {}
  return { ...response, header: { ...response.header, clusterId, memberId, raftTerm: term } }
}

interface PutFlags extends JsonFlag {
  readonly lease?: string
  readonly prevKv?: boolean
  readonly ignoreValue?: boolean
  readonly ignoreLease?: boolean
}

export async function put(key: string, value: string | undefined, flags: PutFlags): Promise<void> {
  const lease = flags.lease === undefined ? {} : { lease: leaseIdOf(flags.lease, '--lease') }
  const { prevKv = false, ignoreValue = false, ignoreLease = false } = flags
  if (ignoreValue && value !== undefined)
    throw usageError('--ignore-value: cannot be combined with a value')
  const options = { ...lease, prevKv, ignoreValue, ignoreLease }
  const bytes = ignoreValue ? EMPTY : value === undefined ? await readStdin() : Buffer.from(value)
  await runWrite(flags, {
    send: (client) => client.put(key, bytes, options),
    complete: (response, client) => withIds(response, client, flags),
    json: putJson,
    print: (response) =>
      writeOut(flags, {
        simple: () => {
          print('OK')
          if (response.prevKv !== undefined) printPair(response.prevKv, flags)
        },
        json: () => putFields(response),
        fields: () => putLines(response),
      }),
  })
}

interface GetFlags extends JsonFlag, SpanFlags {
  readonly consistency: string
  readonly limit?: number
  readonly rev?: number
  readonly keysOnly?: boolean
  readonly countOnly?: boolean
  readonly printValueOnly?: boolean
  readonly stream?: boolean
  readonly order?: 'ASCEND' | 'DESCEND'
  readonly sortBy?: keyof typeof SORT_TARGETS
}

const SORT_TARGETS = {
  CREATE: 'create',
  KEY: 'key',
  MODIFY: 'mod',
  VALUE: 'value',
  VERSION: 'version',
} as const

export async function get(key: string, end: string | undefined, flags: GetFlags): Promise<void> {
  const { writeOut: format = 'simple', printValueOnly, countOnly } = flags
  if (printValueOnly === true && format !== 'simple')
    throw usageError('--print-value-only: requires -w simple')
  const range = span(key, end, flags)
  const options = {
    ...range.options,
    ...sorting(flags),
    consistency: consistencyOf(flags.consistency),
    limit: flags.limit ?? 0,
    revision: flags.rev ?? 0,
    keysOnly: flags.keysOnly ?? false,
    countOnly: countOnly ?? false,
  }
  const response =
    flags.stream === true
      ? await getInParts(range.key, options, await withPassword(flags))
      : await ask(flags, (client) => client.range(range.key, options))
  if (flags.json === true) return printJson(rangeJson(response))
  writeOut(flags, {
    simple: () => {
      if (countOnly === true) return print(String(response.count))
      printPairs(response.kvs, flags)
    },
    json: () => rangeFields(response),
    fields: () => rangeLines(response),
  })
}

/** `get --stream`: prints keys as they arrive, and returns what remains to be printed. */
function getInParts(
  key: Bytes,
  options: RangeOptions & ReadOptions,
  flags: GetFlags,
): Promise<RangeResponse> {
  if (flags.order === 'DESCEND' || (flags.sortBy ?? 'KEY') !== 'KEY')
    throw usageError('--stream: supports only ascending key order')
  const { consistency = 'linearizable', ...range } = options
  return withSubmitter(flags, async (client, isPbft) => {
    const serializable = consistency === 'stale'
    if (!isPbft)
      return withEtcd(flags, (etcd) =>
        printParts(etcd.rangeStream(key, { ...range, serializable }), flags),
      )
    // With PBFT, read in pages: a stream would have to trust a single replica.
    const pages = rangePages(
      rangeRequest(key, options),
      ({ key: from, serializable: _, ...page }) =>
        client.range(from, { ...page, sortOrder: 'none', sortTarget: 'key', consistency }),
    )
    return withIds(await printParts(pages, flags), client, flags)
  })
}

/** Prints keys as they arrive. Formats other than `simple` need the header, so return the keys. */
async function printParts(
  parts: AsyncIterable<RangeResponse>,
  flags: GetFlags,
): Promise<RangeResponse> {
  const isSimple = flags.json !== true && (flags.writeOut ?? 'simple') === 'simple'
  let rest: RangeResponse = { header: undefined, kvs: [], more: false, count: 0 }
  for await (const part of parts) {
    rest = { ...part, kvs: rest.kvs }
    if (isSimple) printPairs(part.kvs, flags)
    else for (const kv of part.kvs) rest.kvs.push(kv)
    if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain')
  }
  return rest
}

/** Like etcdctl, sorts in ascending order if only a field is given. */
function sorting({ order, sortBy }: GetFlags) {
  if (order === undefined && sortBy === undefined) return {}
  const sortOrder = order === 'DESCEND' ? 'descend' : 'ascend'
  return { sortOrder, sortTarget: SORT_TARGETS[sortBy ?? 'KEY'] } as const
}

export function consistencyOf(text: string): 'linearizable' | 'stale' {
  return text.startsWith('s') ? 'stale' : 'linearizable'
}

interface SpanFlags {
  readonly prefix?: boolean
  readonly fromKey?: boolean
}

/** A zero byte is the smallest key. As a range end it means that the range is unbounded. */
const EVERYTHING = Uint8Array.of(0)

function span(
  key: string,
  end: string | undefined,
  { prefix = false, fromKey = false }: SpanFlags,
) {
  if (end !== undefined && (prefix || fromKey))
    throw usageError(`--${prefix ? 'prefix' : 'from-key'}: cannot be combined with range_end`)
  if (prefix && fromKey) throw usageError('--from-key: cannot be combined with --prefix')
  if (fromKey) return { key: key === '' ? EVERYTHING : key, options: { rangeEnd: EVERYTHING } }
  return { key, options: end === undefined ? { prefix } : { rangeEnd: end } }
}

interface DelFlags extends JsonFlag, SpanFlags {
  readonly prevKv?: boolean
}

export async function del(key: string, end: string | undefined, flags: DelFlags): Promise<void> {
  const range = span(key, end, flags)
  const options = { ...range.options, prevKv: flags.prevKv ?? false }
  await runWrite(flags, {
    send: (client) => client.del(range.key, options),
    complete: (response, client) => withIds(response, client, flags),
    json: deleteJson,
    print: (response) =>
      writeOut(flags, {
        simple: () => {
          print(String(response.deleted))
          printPairs(response.prevKvs, flags)
        },
        json: () => deleteFields(response),
        fields: () => deleteLines(response),
      }),
  })
}

interface TxnFlags extends JsonFlag {
  readonly strict?: boolean
  readonly interactive?: boolean
}

/** The prompts of `etcdctl txn -i`, for the three paragraphs of a transaction. */
const PROMPTS = 'compares:\nsuccess requests (get, put, del):\nfailure requests (get, put, del):'

export async function txn(flags: TxnFlags): Promise<number> {
  if (flags.interactive === true) print(PROMPTS)
  const request = parseTxn(await readStdinText())
  const response = await runWrite(flags, {
    send: (client) => client.txn(request),
    complete: (response, client) => withIds(response, client, flags),
    json: txnJson,
    print: (response) =>
      writeOut(flags, {
        simple: () => printTxn(response, flags),
        json: () => txnFields(response),
        fields: () => txnLines(response),
      }),
  })
  return flags.strict === true && !response.succeeded ? EXIT.compareFailed : EXIT.ok
}

function printTxn(response: TxnResponse, flags: HexFlag): void {
  print(response.succeeded ? 'SUCCESS' : 'FAILURE')
  for (const op of response.responses) {
    print('')
    printOperation(op, flags)
  }
}

function printOperation(op: ResponseOp, flags: HexFlag): void {
  switch (op.response?.$case) {
    case 'responseRange':
      printPairs(op.response.value.kvs, flags)
      return
    case 'responsePut':
      print('OK')
      if (op.response.value.prevKv !== undefined) printPair(op.response.value.prevKv, flags)
      return
    case 'responseDeleteRange':
      print(String(op.response.value.deleted))
      printPairs(op.response.value.prevKvs, flags)
      return
    case 'responseTxn':
      printTxn(op.response.value, flags)
      return
    default:
  }
}
