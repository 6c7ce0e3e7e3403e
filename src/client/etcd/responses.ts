/** Reads the responses of a stream at the pace of the caller. */
import { Code, RpcError } from '../../rpc/status.js'
import type { ClientStream } from '../../rpc/types.js'

export class ResponseReader<Res> {
  readonly #stream: ClientStream<Res, never>
  readonly #received: Res[] = []
  #ended: { readonly error: RpcError | null } | null = null
  #wake: () => void = () => {}

  /** Half-closes the stream unless `hasMoreRequests` is set, so write the request beforehand. */
  constructor(
    stream: ClientStream<Res, never>,
    signal?: AbortSignal,
    { hasMoreRequests = false } = {},
  ) {
    this.#stream = stream
    if (!hasMoreRequests) stream.end()
    stream.onMessage((response) => {
      this.#received.push(response)
      stream.pause()
      this.#wake()
    })
    const cancel = () => stream.cancel()
    signal?.addEventListener('abort', cancel)
    stream.onClose((error) => {
      signal?.removeEventListener('abort', cancel)
      this.#ended ??= { error }
      this.#wake()
    })
    if (signal?.aborted === true) cancel()
  }

  /** Returns the next response, or null at the end. Throws RpcError on a failure or timeout. */
  async next(timeoutMs: number): Promise<Res | null> {
    if (this.#received.length === 0 && this.#ended === null) {
      const silence = setTimeout(() => {
        this.#ended = { error: new RpcError(Code.DEADLINE_EXCEEDED, 'the member did not respond') }
        this.cancel()
        this.#wake()
      }, timeoutMs)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        this.#stream.resume()
      })
      clearTimeout(silence)
    }
    const response = this.#received.shift() ?? null
    if (response === null && this.#ended?.error != null) throw this.#ended.error
    return response
  }

  cancel(): void {
    this.#stream.cancel()
  }
}
