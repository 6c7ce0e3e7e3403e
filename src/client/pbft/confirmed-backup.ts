/**
 * Downloads a backup that f+1 replicas confirm, after the backup command was ordered. Each replica
 * signs the length and digest of its file, and one of the matching replicas sends the file.
 */
import { createHash } from 'node:crypto'
import { equalBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import {
  type BackupSum,
  confirmationBytes,
  downloadRequestBytes,
} from '../../consensus/authentication/backup-statements.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import type { NodeId } from '../../consensus/ids.js'
import { weakQuorum } from '../../consensus/pbft/quorum.js'
import type { ConfirmBackupRequest, ConfirmBackupResponse } from '../../gen/quorate/v1/quorate.js'
import { PAGE_BYTES } from '../../machine/backup/bolt-format.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ClientStream } from '../../rpc/types.js'
import { ResponseReader } from '../etcd/responses.js'

/**
 * The minimum number of bytes that a replica must send per timeout period. With only an idle
 * timeout, a faulty replica could send slowly forever.
 */
const BYTES_PER_TIMEOUT = 4 * 1024 * 1024
/** Time for f+1 replicas to hash their stores. */
const CONFIRM_MS_MAX = 600_000
/** Replicas retain the backup's state only while the client sends keep-alives. */
const KEEP_ALIVE_MS = 5_000
/** The maximum length of a reported error text, which a faulty replica controls. */
const REASON_CHARS_MAX = 200

type Stream = ClientStream<ConfirmBackupResponse, ConfirmBackupRequest>

interface Setup {
  readonly clusterId: string
  /** The id of the ordered backup command. */
  readonly id: Uint8Array
  readonly signer: Signer
  readonly keyring: Keyring
  /** Endpoints in download order, each with its replica's name if known. */
  readonly endpoints: ReadonlyMap<string, NodeId | undefined>
  readonly timeoutMs: number
  open(endpoint: string): Stream
  /** Called for each replica that is skipped, with the reason. */
  warn(text: string): void
}

interface Source {
  readonly endpoint: string
  readonly stream: Stream
  readonly responses: ResponseReader<ConfirmBackupResponse>
  replica: NodeId | undefined
  /** The size and digest that the replica has signed. */
  sum: BackupSum | null
  isRefused: boolean
}

/** Too few replicas have confirmed a backup, or none has sent the confirmed file. */
export class UnconfirmedError extends Error {}

/** The download from one replica has failed, and another may be tried. */
class SourceError extends Error {}

export class ConfirmedBackup {
  readonly #setup: Setup
  readonly #sources: readonly Source[]
  readonly #keepAlive: NodeJS.Timeout
  #sender: Source | null = null

  /** Opens a stream to each endpoint. The caller must call `close`. */
  constructor(setup: Setup) {
    this.#setup = setup
    this.#sources = [...setup.endpoints].map(([endpoint, replica]) => {
      const stream = setup.open(endpoint)
      const responses = new ResponseReader(stream, undefined, { hasMoreRequests: true })
      return { endpoint, replica, stream, responses, sum: null, isRefused: false }
    })
    this.#keepAlive = setInterval(() => {
      for (const { stream } of this.#sources) stream.write({ step: undefined })
    }, KEEP_ALIVE_MS)
  }

  /**
   * Passes the file's chunks to `write`, and returns the replicas that confirmed it. If the
   * iterator throws, `write` must discard the chunks and rethrow; `write` is then called again with
   * another replica's file.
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

  /** Reports the outcome to the replicas. `error` is empty if the backup was saved. */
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

  /**
   * Waits until f+1 replicas have signed the same digest. Then waits for the others as long again,
   * plus one timeout, so that a replica with a different digest can be reported.
   */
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
    // Prefer the name in the cluster file. By reporting a false name, a replica could obtain our
    // signed request for another replica's copy of the backup.
    source.replica ??= greeting.value
    const copy = { clusterId, replica: source.replica, id }
    const claim = { id, signature: signer.sign(downloadRequestBytes(copy)) }
    source.stream.write({ step: { $case: 'claim', value: claim } })
    const step = (await source.responses.next(CONFIRM_MS_MAX))?.step
    if (step?.$case !== 'confirmation') throw new Error('it has sent no digest')
    const { signature, ...sum } = step.value
    if (!keyring.verifyBytes(copy.replica, confirmationBytes(copy, sum), signature))
      throw new Error('its signature is not valid for this backup')
    source.sum = sum
    return sum
  }

  /** Returns the replicas that signed this size and digest, each once even with two endpoints. */
  #signers(sum: BackupSum): NodeId[] {
    const same = this.#sources.filter((one) => one.sum !== null && isSame(one.sum, sum))
    return [...new Set(same.flatMap(({ replica }) => replica ?? []))].sort()
  }

  /** Yields the file's chunks, and then its checksum. Throws unless it is the confirmed file. */
  async *#pieces(source: Source, sum: BackupSum, hashingMs: number): AsyncGenerator<Uint8Array> {
    const { timeoutMs } = this.#setup
    const hash = createHash('sha256')
    // Allow extra time, because a replica measures its store again before it sends the first byte.
    const limitMs = timeoutMs + 2 * hashingMs
    let leftMs = limitMs
    source.stream.write({ step: { $case: 'send', value: true } })
    for (let size = 0; size < sum.size;) {
      const asked = performance.now()
      const piece = await nextPiece(source, leftMs)
      // Count only the wait for the replica, not the time that the caller takes to write.
      leftMs -= performance.now() - asked
      if (leftMs <= 0) throw new SourceError(TOO_SLOW)
      leftMs = Math.min(limitMs, leftMs + (timeoutMs * piece.length) / BYTES_PER_TIMEOUT)
      size += piece.length
      // Reject tiny chunks: each costs the caller a write, so they could stall the download.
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
