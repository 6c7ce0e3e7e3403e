/**
 * Ends a stream when its user's access changes. Clients then open it again, so permissions need to
 * be checked only when a watch is created.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KvMachine } from '../../../machine/kv/kv-machine.js'
import { Code, RpcError } from '../../../rpc/status.js'
import type { ServerStream } from '../../../rpc/types.js'
import { wrapStream } from '../streams.js'

const ACCESS_CHANGED = "quorate: the user's access has changed: open the stream again"

/** The access that a stream's user had when the stream started. */
export class StreamAccess {
  readonly #auth: KvMachine['auth']
  readonly #name: string | null
  /** The auth revision at the last check, or null if authentication was disabled then. */
  #revision: number | null
  #access: unknown

  /** `name` is null if the stream names no user. Then every change of users concerns it. */
  constructor(auth: KvMachine['auth'], name: string | null) {
    this.#auth = auth
    this.#name = name
    this.#revision = auth.enabled ? auth.revision : null
    this.#access = this.#current()
  }

  /** Whether the password or permissions differ now, or authentication has been enabled since. */
  hasChanged(): boolean {
    const { enabled, revision } = this.#auth
    if (!enabled) this.#revision = null
    if (!enabled || revision === this.#revision) return false
    const access = this.#current()
    if (this.#revision === null || !isDeepStrictEqual(access, this.#access)) return true
    this.#revision = revision
    // Keep the newer copy, which other streams of this user share.
    this.#access = access
    return false
  }

  #current(): unknown {
    const [auth, name] = [this.#auth, this.#name]
    return name === null ? auth.revision : [auth.user(name)?.passwordHash, auth.rightsOf(name)]
  }
}

/**
 * Wraps a stream so that it fails instead of passing on a message after a change of access.
 * Requests are checked too. Otherwise:
 * 1. A slow reader's responses are queued.
 * 2. Its user gets a permission, creates a watch with it, and loses it again.
 * 3. When the queue is sent, the access equals that at the start, and the watch continues.
 */
export function endOnAccessChange<In, Out>(
  stream: ServerStream<In, Out>,
  access: StreamAccess,
): ServerStream<In, Out> {
  const hasEnded = (): boolean => {
    if (!access.hasChanged()) return false
    stream.fail(new RpcError(Code.UNAVAILABLE, ACCESS_CHANGED))
    return true
  }
  return wrapStream(stream, {
    write: (message) => !hasEnded() && stream.write(message),
    onMessage: (callback) =>
      stream.onMessage((message) => {
        if (!hasEnded()) callback(message)
      }),
  })
}
