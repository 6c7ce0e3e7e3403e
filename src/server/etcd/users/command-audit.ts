/**
 * Audits the changes and rejections of `quorate.v1` clients. Their commands are opaque bytes, and a
 * rejection is an ordinary result. Over PBFT the key that signed a command is its user.
 */
import { toHex } from '../../../base/bytes.js'
import { type AdminChange, adminChangeIn } from '../../../consensus/admin-change.js'
import { principalOf } from '../../../consensus/auth.js'
import type { Request } from '../../../consensus/contract.js'
import { decodeKeyChange, kindOf } from '../../../consensus/key-change.js'
import { adminRejection } from '../../../machine/admin-changes.js'
import { ANSWER_TAG } from '../../../machine/answers.js'
import { decodeCall } from '../../../machine/auth/caller.js'
import { isAuthQuery } from '../../../machine/auth/requests.js'
import { CommandTag, decodeCommand } from '../../../machine/kv/commands.js'
import type { KvError } from '../../../machine/kv/errors.js'
import type { KvMachine } from '../../../machine/kv/kv-machine.js'
import { decodeResult } from '../../../machine/kv/replies.js'
import { type AuditTrail, auditSubjectOf, isRefusal } from './trail.js'

export interface CommandSource {
  readonly address: string
  readonly method: string
}

type Sent = Pick<Request, 'command' | 'auth' | 'enables'>

export class CommandAudit {
  readonly #trail: AuditTrail
  readonly #machine: Pick<KvMachine, 'auth'>

  constructor(trail: AuditTrail, machine: Pick<KvMachine, 'auth'>) {
    this.#trail = trail
    this.#machine = machine
  }

  /** Call this with each command's result. Most are ordinary writes, which are not audited. */
  answered(request: Sent, answer: Uint8Array, source: CommandSource): void {
    if (answer[0] !== ANSWER_TAG.Ok) return
    const change = adminChangeIn(request)
    if (change !== null) this.#administered(change, answer, { ...source, user: userOf(request) })
    else if (request.enables === true) this.#enabled(request, source)
    else if (answer[1] === 0) this.#executed(request, source)
    else this.queried(request, answer.subarray(1), source)
  }

  /** Audits a query's result if it is a rejection. Call it for each query. */
  queried(request: Sent, result: Uint8Array, source: CommandSource): void {
    if (result[0] === 0) return
    const decoded = decodeResult(result)
    if (decoded === null || decoded.ok) return
    // Name only users that exist, because a client can generate any number of keys.
    this.refused(decoded.error, source, this.#machine.auth.user(userOf(request))?.name)
  }

  /** Audits an error if it is an authentication or permission failure. */
  refused(error: KvError, source: CommandSource, user = ''): void {
    if (isRefusal(error, user !== '' || !this.#machine.auth.enabled))
      this.#trail.refused({ ...source, user, reason: error.message })
  }

  #executed(request: Sent, source: CommandSource): void {
    const { command } = decodeCall(request.command)
    if ((command[0] ?? 0) < CommandTag.AUTH_ENABLE) return
    const decoded = decodeCommand(command)
    if (decoded.type !== 'Auth' || decoded.request.type === 'Authenticate') return
    if (isAuthQuery(decoded.request)) return
    const { type: change } = decoded.request
    const subject = auditSubjectOf('request' in decoded.request ? decoded.request.request : null)
    this.#trail.changed({ ...source, user: userOf(request), change, subject })
  }

  #administered(
    change: AdminChange,
    answer: Uint8Array,
    by: CommandSource & { user: string },
  ): void {
    if (adminRejection(change, answer.subarray(1)) !== null) return
    const { number, replacesUsers, signatures } = change
    const subject = { number, replacesUsers, signers: signatures.map(({ signer }) => signer) }
    this.#trail.changed({ ...by, change: 'SignedChange', subject })
  }

  /** Audits key changes: a replica with a new key is effectively a different member. */
  #enabled(request: Sent, source: CommandSource): void {
    const change = decodeKeyChange(request.command)
    if (change === null) return
    const subject = { member: change.replica }
    this.#trail.changed({
      ...source,
      user: userOf(request),
      change: CHANGES[kindOf(change)],
      subject,
    })
  }
}

const CHANGES = { replace: 'ReplaceKey', add: 'MemberAdd', remove: 'MemberRemove' } as const

function userOf({ auth, command }: Sent): string {
  const principal = principalOf(auth)
  if (principal.length > 0) return toHex(principal)
  const { caller } = decodeCall(command)
  return caller?.type === 'User' ? caller.name : ''
}
