/**
 * A replica's side of a confirmed backup (docs/internals/pbft-security.md). It freezes the store
 * when the backup command is applied, signs the digest of the backup file, and sends the file on
 * request.
 */
import { createHash } from 'node:crypto'
import { setImmediate as nextLoop } from 'node:timers/promises'
import { toHex } from '../base/bytes.js'
import { messageOf } from '../base/error-code.js'
import {
  confirmationBytes,
  downloadRequestBytes,
} from '../consensus/authentication/backup-statements.js'
import type { SigningIdentity } from '../consensus/authentication/sealed.js'
import { SIGNATURE_BYTES } from '../consensus/authentication/suite.js'
import type { NodeId } from '../consensus/ids.js'
import type {
  BackupClaim,
  ConfirmBackupRequest,
  ConfirmBackupResponse,
} from '../gen/quorate/v1/quorate.js'
import { exportStore } from '../machine/backup/export.js'
import { BACKUP_ID_BYTES, type BackupRequest } from '../machine/kv/backup-command.js'
import type { FrozenStore } from '../machine/kv/frozen.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { Code, RpcError } from '../rpc/status.js'
import type { ServerStream } from '../rpc/types.js'
import { type Backups, REPORT_MS_MAX, SLICE_MS } from './etcd/backups.js'

/** The maximum number of frozen stores. A new backup evicts a store that no client has claimed. */
const HELD_MAX = 4
/** A frozen store pins garbage in memory, so it is dropped if its client is silent this long. */
const SILENCE_MS_MAX = 30_000

type Stream = ServerStream<ConfirmBackupRequest, ConfirmBackupResponse>

interface Setup {
  readonly replica: NodeId
  readonly voice: SigningIdentity
  readonly kv: Pick<KvMachine, 'freeze' | 'listenBackups' | 'alarms' | 'compactRevision'>
  readonly backups: Pick<Backups, 'ended' | 'abandoned' | 'record'>
  /** Fault injection: returns the bytes to send instead of a chunk of the file. */
  readonly lie?: (piece: Uint8Array) => Uint8Array
}

interface Held extends BackupRequest {
  readonly store: FrozenStore
  readonly silence: NodeJS.Timeout
  isClaimed: boolean
  isConfirmed?: true
  whyDropped?: string
}

export class ConfirmedBackups {
  readonly #setup: Setup
  /** The frozen stores by backup id in hex, oldest first. */
  readonly #held = new Map<string, Held>()
  /** Calls whose backup command this replica has not applied yet. The port limits their number. */
  readonly #waiting = new Set<() => void>()

  constructor(setup: Setup) {
    this.#setup = setup
    setup.kv.listenBackups((order) => this.#hold(order))
  }

  serve(stream: Stream): void {
    let claim: BackupClaim | null = null
    const late = setTimeout(() => {
      const why = `it has skipped the command, is far behind, or has ${HELD_MAX} backups in flight`
      stream.fail(new RpcError(Code.NOT_FOUND, why))
    }, SILENCE_MS_MAX).unref()
    const stopWaiting = (): void => {
      clearTimeout(late)
      this.#waiting.delete(look)
    }
    const look = (): void => {
      const held = claim === null ? undefined : this.#held.get(toHex(claim.id))
      if (claim === null || held === undefined) return
      stopWaiting()
      if (held.isClaimed || !this.#isSigned(claim, held))
        stream.fail(new RpcError(Code.PERMISSION_DENIED, 'the backup belongs to another call'))
      else this.#attend(stream, held)
    }
    stream.onClose(stopWaiting)
    stream.onMessage(({ step }) => {
      if (claim !== null || step?.$case !== 'claim') return
      // Check the size of the client's claim, as it is unauthenticated and kept for a while.
      if (step.value.id.length + step.value.signature.length !== BACKUP_ID_BYTES + SIGNATURE_BYTES)
        return stream.fail(new RpcError(Code.INVALID_ARGUMENT, 'the claim is malformed'))
      claim = { id: new Uint8Array(step.value.id), signature: new Uint8Array(step.value.signature) }
      this.#waiting.add(look)
      look()
    })
    stream.write({ step: { $case: 'replica', value: this.#setup.replica } })
  }

  #hold(order: BackupRequest): void {
    const id = toHex(order.id)
    if (this.#held.has(id)) return
    if (this.#held.size >= HELD_MAX) {
      const unclaimed = [...this.#held.values()].find(({ isClaimed }) => !isClaimed)
      if (unclaimed === undefined) return
      this.#drop(unclaimed)
    }
    const silence = setTimeout(() => this.#drop(held), SILENCE_MS_MAX).unref()
    const held: Held = { ...order, store: this.#setup.kv.freeze(), silence, isClaimed: false }
    this.#held.set(id, held)
    // Wake the waiting calls later, because this runs in the middle of applying an entry.
    setImmediate(() => {
      for (const look of this.#waiting) look()
    })
  }

  #holds(held: Held): boolean {
    return this.#held.get(toHex(held.id)) === held
  }

  #drop(held: Held): void {
    if (this.#holds(held)) this.#held.delete(toHex(held.id))
    clearTimeout(held.silence)
    held.store.close()
  }

  #blocksWrites({ store }: Held): boolean {
    const { kv } = this.#setup
    return kv.alarms.length > 0 && store.compactRevision < kv.compactRevision
  }

  #isSigned({ signature }: BackupClaim, { id, principal }: Held): boolean {
    const { replica, voice } = this.#setup
    const bytes = downloadRequestBytes({ clusterId: voice.clusterId, replica, id })
    return voice.suite.verifier(principal).verify(bytes, signature)
  }

  /** Serves the backup's client: confirms the digest, and sends the file on request. */
  #attend(stream: Stream, held: Held): void {
    const { backups } = this.#setup
    const before = backups.record.last
    const fail = (error: unknown) => stream.fail(new RpcError(Code.ABORTED, messageOf(error)))
    const late = setTimeout(() => fail('the client has reported no result'), REPORT_MS_MAX).unref()
    const confirmed = this.#confirm(stream, held).catch(fail)
    let isSent = false
    held.isClaimed = true
    stream.onMessage(({ step }) => {
      held.silence.refresh()
      late.refresh()
      if (step?.$case === 'send' && !isSent) {
        isSent = true
        confirmed.then(() => this.#send(stream, held)).catch(fail)
      } else if (step?.$case === 'result') {
        backups.ended(step.value.error || null, step.value.isSource)
        stream.end()
      } else if (held.isConfirmed && !isSent && this.#blocksWrites(held)) {
        // Drop the frozen store, which blocks writes. Otherwise a slow download from one replica
        // could keep all other replicas' stores full.
        held.whyDropped = 'its store became full meanwhile, and needed the space'
        this.#drop(held)
      }
    })
    stream.onClose(() => {
      clearTimeout(late)
      this.#drop(held)
      backups.abandoned(before)
    })
  }

  async #confirm(stream: Stream, held: Held): Promise<void> {
    const { replica, voice } = this.#setup
    const hash = createHash('sha256')
    let size = 0
    for await (const piece of this.#pieces(held)) {
      hash.update(piece)
      size += piece.length
    }
    const sum = { size, digest: hash.digest() }
    const copy = { clusterId: voice.clusterId, replica, id: held.id }
    const signature = voice.signer.sign(confirmationBytes(copy, sum))
    held.isConfirmed = true
    stream.write({ step: { $case: 'confirmation', value: { ...sum, signature } } })
  }

  async #send(stream: Stream, held: Held): Promise<void> {
    for await (const piece of this.#pieces(held))
      if (!stream.write({ step: { $case: 'piece', value: piece } }))
        await new Promise<void>((drained) => stream.onDrain(drained))
    this.#drop(held)
  }

  async *#pieces(held: Held): AsyncGenerator<Uint8Array> {
    const { voice, lie } = this.#setup
    // Use a fixed term in the file, because replicas may execute the same entry in different views.
    const origin = { clusterId: voice.clusterId, appliedIndex: held.index, term: 1 }
    const steps = exportStore(held.store, origin)
    for (let until = 0; ;) {
      if (performance.now() > until) {
        await nextLoop()
        until = performance.now() + SLICE_MS
      }
      if (!this.#holds(held))
        throw new Error(held.whyDropped ?? 'the client was silent for too long')
      const { done, value } = steps.next()
      if (done === true) return
      if (ArrayBuffer.isView(value)) yield lie?.(value) ?? value
    }
  }
}
