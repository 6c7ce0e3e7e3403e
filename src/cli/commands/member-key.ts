/**
 * `member sign`, and `member replace` with PBFT, which replaces a replica's key. The change is a
 * file that Q replicas sign, one after the other, with or without a network.
 */
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { equalBytes, fromHex, toHex } from '../../base/bytes.js'
import type { Client } from '../../client/client.js'
import { type KeyChange, keyChangeBytes } from '../../consensus/key-change.js'
import { quorum, weakQuorum } from '../../consensus/pbft/quorum.js'
import { type ClusterKeys, withKeyChange } from '../../crypto/cluster-file.js'
import {
  fromJson,
  KeyChangeJson,
  problemOf,
  successionProblem,
  toJson,
} from '../../crypto/key-change-file.js'
import { replaceFileSync } from '../../node/host/small-file.js'
import { asUsage, clusterOf, signerOf } from '../cluster-keys.js'
import { type Answered, answered, lookAround } from '../cluster-view.js'
import { CliError, EXIT, exitCodeOf, usageError } from '../errors.js'
import { honestProgress } from '../format/status-pbft.js'
import { note, print } from '../output.js'
import { type ClientFlags, withSubmitter } from '../session.js'

const LOOK_MS = 200
const FILE_MODE = 0o644

/** The change to be signed, and the replicas that can sign it. */
const ChangeFile = KeyChangeJson.extend({
  cluster: z.string(),
  replicas: z.record(z.string(), z.string()),
})

interface Pending {
  readonly change: KeyChange
  readonly clusterId: string
  /** Public keys in hex, by name. */
  readonly replicas: Readonly<Record<string, string>>
}

export interface ReplaceKeyFlags extends ClientFlags {
  readonly publicKey: string
  readonly changeFile?: string
}

/**
 * Writes the file to be signed. If it is called again after Q replicas have signed, it submits the
 * change.
 */
export async function replaceKey(name: string, flags: ReplaceKeyFlags): Promise<void> {
  const { clusterFile, publicKey, changeFile = `${name}-key-change.json` } = flags
  if (clusterFile === undefined)
    throw usageError('--cluster-file: expected the cluster file, got none')
  const cluster = clusterOf(clusterFile)
  const replica = cluster.replicas.find((one) => one.name === name)
  if (replica === undefined) throw usageError(`${clusterFile} has no replica ${name}`)
  const newKey = fromHex(publicKey)
  if (newKey?.length !== 32)
    throw usageError('--public-key: expected the 64 hex digits that `quorate keygen` prints')
  if (equalBytes(replica.publicKey, newKey)) {
    print(`${name} has this key in ${clusterFile} already`)
    return
  }
  const pending = existsSync(changeFile)
    ? readPending(changeFile)
    : { change: changeOf(cluster, replica, newKey), clusterId: cluster.clusterId, replicas: {} }
  if (!equalBytes(pending.change.publicKey, newKey) || pending.change.replica !== name)
    throw usageError(`${changeFile} is another change: remove it, or name another --change-file`)
  if (!existsSync(changeFile)) {
    const keys = cluster.replicas.map((one) => [one.name, toHex(one.publicKey)])
    writePending(changeFile, { ...pending, replicas: Object.fromEntries(keys) })
  }
  const { change } = pending
  const needed = quorum(cluster.replicas.length)
  if (change.signatures.length < needed) return printMissing(changeFile, change, needed)
  const why = asUsage(() => problemOf(cluster, change))
  if (why !== null) throw usageError(`${changeFile}: ${why}`)
  await withSubmitter(flags, async (client) => {
    if (await isInForce(client, flags, change)) return
    await othersUpToDate(client, flags, { name, needed })
    await client.changeKey(change).catch((error: unknown) => {
      throw exitCodeOf(error) === EXIT.unknown ? unfinished(error) : error
    })
    while (!(await isInForce(client, flags, change))) await sleep(LOOK_MS)
  })
  replaceFileSync(clusterFile, withKeyChange(readFileSync(clusterFile, 'utf8'), change), FILE_MODE)
  print(`${name} has another key, and ${clusterFile} names it.`)
  print(
    `Start the new ${name} with this file, the private key, and an empty data directory. All others learn the new key by themselves.`,
  )
}

/** The command first asks whether the change is in force, so it can be repeated. */
export function unfinished(error: unknown): CliError {
  const why = error instanceof Error ? error.message : String(error)
  return new CliError(EXIT.unknown, `${why}; repeat the command: it goes on where it was`)
}

function changeOf(
  { changes = [] }: ClusterKeys,
  replica: { readonly name: string; readonly publicKey: Uint8Array },
  publicKey: Uint8Array,
): KeyChange {
  const { name, publicKey: formerKey } = replica
  return { epoch: changes.length + 1, replica: name, formerKey, publicKey, signatures: [] }
}

function printMissing(file: string, { signatures }: KeyChange, needed: number): void {
  const by = signatures.map(({ signer }) => signer).join(', ')
  print(`${file} needs the signatures of ${needed} replicas${by === '' ? '' : `, and has ${by}`}.`)
  print(`On a machine with the key of another one: quorate member sign ${file} --signing-key FILE`)
  print('Then repeat this command.')
}

/**
 * The new replica begins without state, so Q others must be up to date. One that still fetches its
 * state, as after the previous change, might not get it after the end of this epoch, and the
 * cluster would stop. Throws CliError if there are not Q in time.
 */
async function othersUpToDate(
  client: Client,
  flags: ClientFlags,
  { name, needed }: { readonly name: string; readonly needed: number },
): Promise<void> {
  const until = performance.now() + flags.commandTimeout
  const target = honestProgress(answered(await lookAround(client, flags)))
  for (;;) {
    const seen = answered(await lookAround(client, flags))
    const have = replicasAt(seen, target).filter((one) => one !== name)
    if (have.length >= needed) return
    if (performance.now() > until)
      throw new CliError(
        EXIT.generic,
        `${needed} replicas besides ${name} have to be up to date, and only these are: ${have.join(', ')}; see quorate status, then repeat the command`,
      )
    await sleep(LOOK_MS)
  }
}

/** Returns the replicas that have executed up to the index. */
export function replicasAt(seen: readonly Answered[], index: number | null): readonly string[] {
  const have = seen.filter(({ status }) => index !== null && status.appliedIndex >= index)
  return have.map(({ status }) => status.name)
}

/** f+1 replicas report the new key, so an honest one does. */
async function isInForce(
  client: Client,
  flags: ClientFlags,
  { replica, publicKey, formerKey }: KeyChange,
): Promise<boolean> {
  const seen = answered(await lookAround(client, flags))
  const keys = seen.flatMap(({ status }) => {
    const key = status.pbft?.replicaKeys.find(({ name }) => name === replica)?.publicKey
    return key === undefined ? [] : [key]
  })
  const size = Math.max(0, ...seen.map(({ status }) => status.pbft?.replicaKeys.length ?? 0))
  const needed = weakQuorum(size)
  const has = (wanted: Uint8Array) => keys.filter((key) => equalBytes(key, wanted)).length >= needed
  if (has(publicKey)) return true
  if (keys.length >= needed && !has(formerKey) && keys.length === seen.length)
    note(`the replicas disagree about the key of ${replica}`)
  return false
}

/** Adds the signature of one replica to the file. Needs no network. */
export function sign(file: string, { signingKey }: { readonly signingKey?: string }): void {
  if (signingKey === undefined)
    throw usageError("--signing-key: expected the file with a replica's private key, got none")
  const pending = readPending(file)
  const { change, clusterId, replicas } = pending
  const signer = signerOf({ flag: '--signing-key', file: signingKey })
  const publicKey = toHex(signer.publicKey)
  const name = Object.keys(replicas).find((one) => replicas[one] === publicKey)
  if (name === undefined)
    throw usageError(
      `--signing-key: ${signingKey} is the key of none of ${Object.keys(replicas).join(', ')}`,
    )
  const signature = signer.sign(keyChangeBytes(clusterId, change))
  const others = change.signatures.filter((one) => one.signer !== name)
  const signatures = [...others, { signer: name, signature }]
  writePending(file, { ...pending, change: { ...change, signatures } })
  const needed = quorum(Object.keys(replicas).length)
  print(`${name} agrees that ${change.replica} gets the key ${toHex(change.publicKey)}`)
  print(`${signatures.length} of ${needed} signatures`)
}

/** Checks a newer cluster file against the one that is trusted. */
export function verify(file: string, { clusterFile }: { readonly clusterFile?: string }): void {
  if (clusterFile === undefined)
    throw usageError('--cluster-file: expected the file that is trusted, got none')
  const newer = clusterOf(file)
  const why = asUsage(() => successionProblem(clusterOf(clusterFile), newer))
  if (why !== null)
    throw new CliError(EXIT.generic, `${file} does not follow ${clusterFile}: ${why}`)
  print(`${file} follows ${clusterFile}: the replicas have signed for its keys`)
}

function readPending(file: string): Pending {
  let text: string
  try {
    text = readFileSync(file, 'utf8')
  } catch (error) {
    throw usageError(`${file} cannot be read: ${error instanceof Error ? error.message : error}`)
  }
  try {
    const { cluster: clusterId, replicas, ...change } = ChangeFile.parse(JSON.parse(text))
    return { change: fromJson(change), clusterId, replicas }
  } catch {
    throw usageError(`${file} is no key change: quorate member replace makes one`)
  }
}

function writePending(file: string, { change, clusterId, replicas }: Pending): void {
  const text = JSON.stringify({ cluster: clusterId, ...toJson(change), replicas }, null, 2)
  try {
    replaceFileSync(file, `${text}\n`, FILE_MODE)
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error)
    throw new CliError(EXIT.generic, `${file} cannot be written: ${why}`)
  }
}
