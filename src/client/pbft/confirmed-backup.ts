/**
 * Reads a backup that f+1 replicas confirm, after its command was ordered. All replicas sign the length
 * and the digest of their file. One of those that agree sends it.
 */
import { createHash } from 'node:crypto'
import { equalBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import {
  type BackupSum,
  claimBytes,
  confirmationBytes,
} from '../../consensus/authentication/backup-statements.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import type { NodeId } from '../../consensus/ids.js'
import { weakQuorum } from '../../consensus/pbft/quorum.js'
import type { ConfirmBackupRequest, ConfirmBackupResponse } from '../../gen/quorate/v1/quorate.js'
import { PAGE_BYTES } from '../../machine/backup/bolt-format.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ClientStream } from '../../rpc/types.js'
import { Responses } from '../etcd/responses.js'

/** A replica has the timeout for each so many bytes. A limit on silence alone would let it drip for ever. */
const BYTES_PER_TIMEOUT = 4 * 1024 * 1024
/** Time for f+1 replicas to hash their stores. */
const CONFIRM_MS_MAX = 600_000
/** The replicas keep the state while they hear from the client. */
const KEEP_ALIVE_MS = 5_000
/** Of a reason, which a faulty replica may have chosen. */
const REASON_CHARS_MAX = 200

type Stream = ClientStream<ConfirmBackupResponse, ConfirmBackupRequest>

interface Setup {
  readonly clusterId: string
  /** Of the command that was ordered. */
  readonly id: Uint8Array
  readonly signer: Signer
  readonly keyring: Keyring
  /** In the order in which they are asked for the file, each with its replica if that is known. */
  readonly endpoints: ReadonlyMap<string, NodeId | undefined>
  readonly timeoutMs: number
  open(endpoint: string): Stream
  /** Gets a line for each replica that is passed over. */
  warn(text: string): void
}

interface Source {
  readonly endpoint: string
  readonly stream: Stream
  readonly responses: Responses<ConfirmBackupResponse>
  replica: NodeId | undefined
  /** What it has signed. */
  sum: BackupSum | null
  isRefused: boolean
}

/** Too few replicas have confirmed a backup, or none has sent it. */
export class UnconfirmedError extends Error {}

/** One replica has failed, and another may be asked. */
class SourceError extends Error {}

export class ConfirmedBackup {
  readonly #setup: Setup
  readonly #sources: readonly Source[]
  readonly #keepAlive: NodeJS.Timeout
  #sender: Source | null = null

  /** Call `close` in the end. */
  constructor(setup: Setup) {
    this.#setup = setup
    this.#sources = [...setup.endpoints].map(([endpoint, replica]) => {
      const stream = setup.open(endpoint)
      const responses = new Responses(stream, undefined, { hasMoreRequests: true })
      return { endpoint, replica, stream, responses, sum: null, isRefused: false }
    })
    this.#keepAlive = setInterval(() => {
      for (const { stream } of this.#sources) stream.write({ step: undefined })
    }, KEEP_ALIVE_MS)
  }

  /**
   * Returns the replicas that have confirmed the file. If its pieces throw, `write` has to discard them and
   * pass the error on. It is then called with those of another replica.
   */
  async save(write: (pieces: AsyncIterable<Uint8Array>) => Promise<void>): Promise<NodeId[]> {
    const { sum, tookMs } = await this.#agreement()
    for (const source of this.#sources) {
      if (source.sum === null) this.#refuse(source, 'has not confirmed the backup in time')
      else if (!isSame(source.sum, sum))
        this.#refuse(
          source,
          `has a false backup: it differs from that of ${this.#signers(sum).join(', ')}`,
        )
    }
    const signers = this.#signers(sum)
    for (const source of this.#sources.filter(({ isRefused }) => !isRefused)) {
      try {
        await write(this.#pieces(source, sum, tookMs))
        this.#sender = source
        return signers
      } catch (error) {
        if (!(error instanceof SourceError)) throw error
        this.#refuse(source, error.message)
      }
    }
    throw new UnconfirmedError('no replica has sent the backup that was confirmed')
  }

  /** Tells the replicas how it has ended. `error` is empty if the backup was saved. */
  async close(error: string): Promise<void> {
    clearInterval(this.#keepAlive)
    await Promise.all(
      this.#sources.map(async (source) => {
        const value = { error, isSource: source === this.#sender }
        source.stream.write({ step: { $case: 'result', value } })
        await source.responses.next(this.#setup.timeoutMs).catch(() => {})
        source.responses.cancel()
      }),
    )
  }

  /** Once f+1 agree, the others get as long again and one timeout, so that a false one is named. */
  async #agreement(): Promise<{ readonly sum: BackupSum; readonly tookMs: number }> {
    const { keyring, timeoutMs } = this.#setup
    const needed = weakQuorum(keyring.replicaKeys.newest.length)
    const began = performance.now()
    const asked = this.#sources.map((source) =>
      this.#confirmation(source).catch((error: unknown) => {
        this.#refuse(source, `has not confirmed the backup: ${reasonOf(error)}`)
        return null
      }),
    )
    const all = Promise.all(asked)
    const sum = await new Promise<BackupSum | null>((resolve) => {
      for (const one of asked)
        void one.then((signed) => {
          if (signed !== null && this.#signers(signed).length >= needed) resolve(signed)
        })
      void all.then(() => resolve(null))
    })
    if (sum === null)
      throw new UnconfirmedError(`fewer than ${needed} replicas have confirmed the same backup`)
    const tookMs = performance.now() - began
    await new Promise((resolve) => {
      const late = setTimeout(resolve, tookMs + timeoutMs)
      void all.then(() => resolve(clearTimeout(late)))
    })
    return { sum, tookMs }
  }

  async #confirmation(source: Source): Promise<BackupSum> {
    const { clusterId, id, signer, keyring, timeoutMs } = this.#setup
    const greeting = (await source.responses.next(timeoutMs))?.step
    if (greeting?.$case !== 'replica' || !keyring.replicaKeys.has(greeting.value))
      throw new Error('it is not a replica of the cluster')
    // Under a false name it would get the signature with which to take another replica's copy.
    source.replica ??= greeting.value
    const copy = { clusterId, replica: source.replica, id }
    const claim = { id, signature: signer.sign(claimBytes(copy)) }
    source.stream.write({ step: { $case: 'claim', value: claim } })
    const step = (await source.responses.next(CONFIRM_MS_MAX))?.step
    if (step?.$case !== 'confirmation') throw new Error('it has sent no digest')
    const { signature, ...sum } = step.value
    if (!keyring.verifyBytes(copy.replica, confirmationBytes(copy, sum), signature))
      throw new Error('its signature is not valid for this backup')
    source.sum = sum
    return sum
  }

  /** A replica counts once, at however many endpoints it answers. */
  #signers(sum: BackupSum): NodeId[] {
    const same = this.#sources.filter((one) => one.sum !== null && isSame(one.sum, sum))
    return [...new Set(same.flatMap(({ replica }) => replica ?? []))].sort()
  }

  /** Yields the file, and its checksum only if it is the confirmed one. */
  async *#pieces(source: Source, sum: BackupSum, hashingMs: number): AsyncGenerator<Uint8Array> {
    const { timeoutMs } = this.#setup
    const hash = createHash('sha256')
    // A replica measures its store again before the first byte.
    const limitMs = timeoutMs + 2 * hashingMs
    let leftMs = limitMs
    source.stream.write({ step: { $case: 'send', value: true } })
    for (let size = 0; size < sum.size; ) {
      const asked = performance.now()
      const piece = await nextPiece(source, leftMs)
      // The time that the caller takes to write does not count.
      leftMs -= performance.now() - asked
      if (leftMs <= 0) throw new SourceError(TOO_SLOW)
      leftMs = Math.min(limitMs, leftMs + (timeoutMs * piece.length) / BYTES_PER_TIMEOUT)
      size += piece.length
      // Each piece costs the caller a write, so small ones would stall it as well.
      if (piece.length < PAGE_BYTES) throw new SourceError(`${FALSE}: a page is incomplete`)
      if (size > sum.size) throw new SourceError(`${FALSE}: it is longer than the confirmed one`)
      hash.update(piece)
      yield piece
    }
    if (!equalBytes(hash.digest(), sum.digest))
      throw new SourceError(`${FALSE}: its digest is not the confirmed one`)
    clearInterval(this.#keepAlive)
    yield sum.digest
  }

  #refuse(source: Source, why: string): void {
    if (source.isRefused) return
    source.isRefused = true
    source.responses.cancel()
    const { replica, endpoint } = source
    this.#setup.warn(`${replica === undefined ? endpoint : `${replica} (${endpoint})`} ${why}`)
  }
}

const FALSE = 'has sent a false backup'
const TOO_SLOW = 'sends the backup too slowly; over a slow link, raise --command-timeout'

async function nextPiece({ responses }: Source, timeoutMs: number): Promise<Uint8Array> {
  const response = await responses.next(timeoutMs).catch((error: unknown) => {
    const isLate = error instanceof RpcError && error.code === Code.DEADLINE_EXCEEDED
    throw new SourceError(isLate ? TOO_SLOW : `has not sent the backup: ${reasonOf(error)}`)
  })
  if (response?.step?.$case !== 'piece') throw new SourceError(`${FALSE}: it is truncated`)
  return response.step.value
}

function isSame(a: BackupSum, b: BackupSum): boolean {
  return a.size === b.size && equalBytes(a.digest, b.digest)
}

function reasonOf(error: unknown): string {
  return messageOf(error).slice(0, REASON_CHARS_MAX)
}
