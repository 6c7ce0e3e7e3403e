/**
 * Batch signing with a Merkle tree. The signature covers the root, and each item carries a seal:
 * the signature and the path from its leaf. So each item can be verified alone, and one signature
 * check covers all items. A single item has an empty path.
 */
import { assert } from '../../base/assert.js'
import { utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import { SIGNATURE_BYTES } from './suite.js'

const HASH_BYTES = 32
/** Maximum depth of the Merkle tree. */
const PATH_HASHES_MAX = 12
/** Maximum number of items under one signature. */
export const SEAL_LEAVES_MAX: number = 2 ** PATH_HASHES_MAX
/** Distinguishes the hash of a node from that of a leaf. */
const NODE_CONTEXT = utf8Encode('quorate-seal-node-1')
const ROOT_CONTEXT = utf8Encode('quorate-seal-root-1')
const HASHED = new Writer(96)

type Hash = (bytes: Uint8Array) => Uint8Array

/** A decoded, unverified Merkle path with the signature of its root. */
export interface Seal {
  /** Levels from the leaf to the root. */
  readonly count: number
  /** Bit i is set if the i-th sibling hash of the Merkle path is the left child. */
  readonly sides: number
  readonly hashes: Uint8Array
  readonly signature: Uint8Array
}

/** Signs all leaves once, and returns a proof for each. A leaf hashes an item and its context. */
export function seal(
  hash: Hash,
  sign: (bytes: Uint8Array) => Uint8Array,
  leaves: readonly Uint8Array[],
): Uint8Array[] {
  assert(leaves.length > 0 && leaves.length <= SEAL_LEAVES_MAX, 'too many under one signature')
  const levels = [leaves]
  for (let below = leaves; below.length > 1;) {
    const level: Uint8Array[] = []
    for (let i = 0; i < below.length; i += 2) level.push(parentOf(hash, below, i))
    levels.push(level)
    below = level
  }
  const [root] = levels.at(-1) ?? []
  assert(root !== undefined, 'a tree has a root')
  const signature = sign(rootBytes(root))
  return leaves.map((_, i) => encode(pathOf(levels, i), signature))
}

/** Decodes a seal, whose fields are views of `bytes`. Returns null if it is malformed. */
export function readSeal(bytes: Uint8Array): Seal | null {
  const r = new Reader(bytes)
  const count = r.byte()
  if (count > PATH_HASHES_MAX) return null
  const sides = r.varint()
  if (sides >= 2 ** count) return null
  const hashes = r.take(count * HASH_BYTES)
  const signature = r.take(SIGNATURE_BYTES)
  return r.ok && r.left === 0 ? { count, sides, hashes, signature } : null
}

/** Returns what must have been signed if the seal belongs to this leaf. Verifies nothing. */
export function signedBySeal(hash: Hash, leaf: Uint8Array, seal: Seal): Uint8Array {
  let node = leaf
  for (let level = 0; level < seal.count; level++) node = join(hash, node, seal, level)
  return rootBytes(node)
}

/** Returns the hash of the parent at this level of the path. */
function join(hash: Hash, node: Uint8Array, seal: Seal, level: number): Uint8Array {
  const other = seal.hashes.subarray(level * HASH_BYTES, (level + 1) * HASH_BYTES)
  const standsRight = ((seal.sides >> level) & 1) === 1
  return standsRight ? joined(hash, other, node) : joined(hash, node, other)
}

interface Path {
  /** Bit i is set if the i-th sibling hash of the Merkle path is the left child. */
  readonly sides: number
  readonly hashes: readonly Uint8Array[]
}

/** Returns the parent's hash. An odd level's last node has no sibling and moves up unchanged. */
function parentOf(hash: Hash, level: readonly Uint8Array[], i: number): Uint8Array {
  const [left, right] = [level[i], level[i + 1]]
  assert(left !== undefined, 'inside the level')
  return right === undefined ? left : joined(hash, left, right)
}

function pathOf(levels: readonly (readonly Uint8Array[])[], leaf: number): Path {
  const hashes: Uint8Array[] = []
  let sides = 0
  let i = leaf
  for (const level of levels) {
    const isRight = i % 2 === 1
    const other = level[isRight ? i - 1 : i + 1]
    if (other !== undefined) {
      if (isRight) sides |= 1 << hashes.length
      hashes.push(other)
    }
    i = i >> 1
  }
  return { sides, hashes }
}

function encode({ sides, hashes }: Path, signature: Uint8Array): Uint8Array {
  const w = new Writer(3 + HASH_BYTES * hashes.length + SIGNATURE_BYTES)
  w.byte(hashes.length).varint(sides)
  for (const one of hashes) w.raw(one)
  return w.raw(signature).finish()
}

function joined(hash: Hash, left: Uint8Array, right: Uint8Array): Uint8Array {
  return hash(HASHED.restart().raw(NODE_CONTEXT).raw(left).raw(right).finish())
}

function rootBytes(root: Uint8Array): Uint8Array {
  return new Writer(64).raw(ROOT_CONTEXT).raw(root).finish()
}
