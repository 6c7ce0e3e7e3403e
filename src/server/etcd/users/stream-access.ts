/**
 * Ends a stream when its user loses access. Clients then open it again, so permissions need to be
 * checked only when a watch is created.
 */
import { allows, keepsReads, type Rights } from '../../../machine/auth/rights.js'
import type { KvMachine } from '../../../machine/kv/kv-machine.js'
import type { KeyRange } from '../../../machine/kv/store.js'
import { Code, RpcError } from '../../../rpc/status.js'
import type { ServerStream } from '../../../rpc/types.js'
import { wrapStream } from '../streams.js'

const ACCESS_CHANGED = "quorate: the user's access has changed: open the stream again"

interface UserAccess {
  readonly passwordHash: string
  readonly rights: Rights
}

/** The access that a stream's user had at the stream's last message. */
export class StreamAccess {
  readonly #auth: KvMachine['auth']
  readonly #name: string | null
  /** The auth revision at the last check, or null if authentication was disabled then. */
  #revision: number | null
  #access: UserAccess | null

  /** `name` is null if the stream names no user. Then every change of users concerns it. */
  constructor(auth: KvMachine['auth'], name: string | null) {
    this.#auth = auth
    this.#name = name
    this.#revision = auth.enabled ? auth.revision : null
    this.#access = this.#current()
  }

  /**
   * Whether the user has another password or may read less, or authentication has been enabled. A
   * grant must not count, because a reconnection can end a watch:
   * 1. etcd's Go client watches a key that does not change, and history is compacted.
   * 2. Its user gets a further permission, and the stream ends.
   * 3. The client resumes after its last event, which is a compacted revision.
   */
  isLost(): boolean {
    const { enabled, revision } = this.#auth
    if (!enabled) this.#revision = null
    if (!enabled || revision === this.#revision) return false
    const [before, now] = [this.#access, this.#current()]
    if (this.#revision === null || before === null || now === null) return true
    if (now.passwordHash !== before.passwordHash) return true
    if (!keepsReads(before.rights, now.rights)) return true
    this.#revision = revision
    // New watches may use the added permissions, so their loss counts from now on.
    this.#access = now
    return false
  }

  /** Whether no access is lost, and the user may read the range now. */
  covers(range: KeyRange): boolean {
    if (this.isLost()) return false
    const access = this.#auth.enabled ? this.#access : null
    return access === null || allows(access.rights, 'read', range)
  }

  #current(): UserAccess | null {
    if (this.#name === null) return null
    const [user, rights] = [this.#auth.user(this.#name), this.#auth.rightsOf(this.#name)]
    return user === null || rights === null ? null : { passwordHash: user.passwordHash, rights }
  }
}

/**
 * Wraps a stream so that it fails instead of passing on a message after a loss of access.
 * Requests are checked too. Otherwise:
 * 1. A slow reader's responses are queued.
 * 2. Its user gets a permission, creates a watch with it, and loses it again.
 * 3. When the queue is sent, the access equals that at the last check, and the watch continues.
 */
export function endOnAccessChange<In, Out>(
  stream: ServerStream<In, Out>,
  access: StreamAccess,
): ServerStream<In, Out> {
  const failUnless = (isAllowed: boolean): boolean => {
    if (!isAllowed) stream.fail(new RpcError(Code.UNAVAILABLE, ACCESS_CHANGED))
    return isAllowed
  }
  const hasEnded = (): boolean => !failUnless(!access.isLost())
  return wrapStream(stream, {
    confirmRead: (range) => failUnless(access.covers(range)),
    write: (message) => !hasEnded() && stream.write(message),
    onMessage: (callback) =>
      stream.onMessage((message) => {
        if (!hasEnded()) callback(message)
      }),
  })
}
