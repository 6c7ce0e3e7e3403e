/** Formats a key and its value like etcdctl with `-w simple`: one line each. */
import type { KeyValue } from '../../../gen/etcd/api/mvccpb/kv.js'
import { printLines } from '../../output.js'
import { hexOf } from '../visible.js'

export interface HexFlag {
  /** Print every byte as `\x61`. */
  readonly hex?: boolean
}

type Pair = Pick<KeyValue, 'key' | 'value'>
type PairFlags = HexFlag & { readonly printValueOnly?: boolean }

export function printPair(kv: Pair, flags: PairFlags): void {
  printPairs([kv], flags)
}

export function printPairs(kvs: readonly Pair[], flags: PairFlags): void {
  printLines(linesOf(kvs, flags))
}

function* linesOf(
  kvs: readonly Pair[],
  { hex, printValueOnly }: PairFlags,
): Generator<string | Uint8Array> {
  for (const { key, value } of kvs) {
    if (printValueOnly !== true) yield hex === true ? hexOf(key) : key
    yield hex === true ? hexOf(value) : value
  }
}
