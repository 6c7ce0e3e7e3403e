/**
 * Signs the requests that a node submits in its own name as a client. All requests of one turn of
 * the event loop share a signature.
 */

import { type SigningIdentity, signRequests } from '../../consensus/authentication/sealed.js'
import type { Request } from '../../consensus/contract.js'

interface Due {
  readonly request: Request
  readonly done: (signed: Request) => void
}

export class RequestSigner {
  readonly #voice: SigningIdentity
  #due: Due[] = []

  constructor(voice: SigningIdentity) {
    this.#voice = voice
  }

  get principal(): Uint8Array {
    return this.#voice.signer.publicKey
  }

  /**
   * Signs the request after the current turn of the event loop, and passes it to `done`. The
   * callers limit how many requests wait.
   */
  sign(request: Request, done: (signed: Request) => void): void {
    if (this.#due.push({ request, done }) === 1) setImmediate(() => this.#flush())
  }

  #flush(): void {
    const due = this.#due
    this.#due = []
    const signed = signRequests(
      this.#voice,
      due.map(({ request }) => request),
    )
    due.forEach(({ done }, i) => {
      const request = signed[i]
      if (request !== undefined) done(request)
    })
  }
}
