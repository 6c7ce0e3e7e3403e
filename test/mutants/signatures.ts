/** Bugs in signatures, keys and MACs. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-former-key-votes': {
    protocol: 'pbft',
    file: 'consensus/authentication/replica-keys.ts',
    find: 'findLast(({ since }) => since <= epoch)',
    replace: 'find(({ since }) => since <= epoch)',
    why: 'Votes signed with a replaced key still count, so whoever stole the key can vote.',
    killer: {
      file: 'authentication/key-change.test.ts',
      test: 'the founding keys',
    },
  },
  'epochs-key-change-of-fewer': {
    protocol: 'pbft',
    file: 'consensus/key-change.ts',
    find: 'if (signers.size < needed)',
    replace: 'if (signers.size < needed - 1)',
    why: "A change of a replica's key is accepted with Q-1 signatures instead of Q.",
    killer: {
      file: 'authentication/key-change.test.ts',
      test: 'signed by fewer',
    },
  },
  'epochs-unsigned-key-learned': {
    protocol: 'pbft',
    file: 'consensus/authentication/replica-keys.ts',
    find: 'if (!this.#isNext(change)) return',
    replace: 'if (change.epoch !== this.epoch + 1) return',
    why: 'A client takes a new key of a replica from any replica, without the signatures of Q others.',
    killer: {
      file: 'authentication/key-change.test.ts',
      test: 'is learned from anybody',
    },
  },
  'member-proof-without-nonces': {
    protocol: 'pbft',
    file: 'consensus/authentication/peer-session.ts',
    find: '.varint(incarnation).chunk(nonce)',
    replace: '.varint(incarnation).chunk(nonce.subarray(0, 0))',
    why: "The handshake's keys do not depend on its nonces, so a recorded handshake can be repeated.",
  },
  'pbft-certified-requests-verified-again': {
    protocol: 'pbft',
    file: 'consensus/authentication/keyring.ts',
    find: `    if (message.type === 'PrePrepare' && message.batch !== null) {
`,
    replace: `    if (message.type === 'FetchedBatch' || message.type === 'CommittedBatch')
      if (message.batch?.requests.every((one) => this.verifyRequest(one)) === false) return null
    if (message.type === 'PrePrepare' && message.batch !== null) {
`,
    why: "Requests that Q replicas have committed are verified again, so a replica that does not know a client's key stays behind.",
  },
  'pbft-commit-mac-of-anybody': {
    protocol: 'pbft',
    file: 'consensus/authentication/commit-macs.ts',
    find: `const key = this.#keyFrom(commit.sender)`,
    replace: `const key = this.#keysFrom.values().next().value ?? this.#keyFrom(commit.sender)`,
    why: 'A COMMIT is accepted with the MAC of another replica than it names, so one faulty replica can cast all votes.',
    killer: {
      file: 'authentication/commit-macs.test.ts',
      test: 'is not accepted as the message of another replica',
    },
  },
  'pbft-commit-macs-never-doubted': {
    protocol: 'pbft',
    file: 'consensus/authentication/commit-macs.ts',
    find: `return this.#host.random() * VERIFIED_ONE_IN >= 1 || this.#isSigned(commit)`,
    replace: `return true`,
    why: 'With a valid MAC the signature of a COMMIT is never checked, so a faulty replica can spoil every certificate that others need to catch up.',
  },
  'pbft-forward-whole-or-not': {
    protocol: 'pbft',
    file: 'consensus/authentication/keyring.ts',
    find: 'return requests === null ? null : { ...message, requests }',
    replace: 'return requests?.length === message.requests.length ? message : null',
    why: 'One invalid request makes a replica reject all that were forwarded with it, so one client can block others (Aardvark).',
  },
  'pbft-key-with-any-stranger': {
    protocol: 'pbft',
    file: 'consensus/authentication/request-macs.ts',
    find: `    if ((this.#counts.get(id) ?? 0) < BARE_SIGNATURES) return null
`,
    replace: '',
    why: 'A replica computes a shared secret for any client that sends MACs, which costs ten times a verification, so strangers can slow it down.',
  },
  'pbft-keys-off-the-curve': {
    protocol: 'pbft',
    file: 'crypto/strict.ts',
    find: 'if (!isPoint(publicKey))',
    replace: 'if (publicKey.length === 0)',
    why: 'Public keys that are no point of the curve, or not canonical, are accepted, although implementations disagree about their signatures.',
  },
  'pbft-mac-enough-to-order': {
    protocol: 'pbft',
    file: 'consensus/authentication/keyring.ts',
    find: `if (this.verifyRequest(request)) genuine.push`,
    replace: `if (this.#clients.verifyProposed(request)) genuine.push`,
    why: 'The primary orders requests by their MAC alone, so a client can make backups reject its proposals (Aardvark).',
  },
  'pbft-manifest-for-any-request': {
    protocol: 'pbft',
    file: 'consensus/authentication/manifest.ts',
    find: `if (manifest[from + i] !== digest[i]) return false`,
    replace: `if (manifest[from + i] === undefined) return false`,
    why: "The digest of a request is not compared with its signed manifest, so anybody who has seen one signature can send requests in the client's name.",
    killer: {
      file: 'authentication/manifest.test.ts',
      test: 'gives every request the same result as individual verification',
    },
  },
  'pbft-manifest-of-anybody': {
    protocol: 'pbft',
    file: 'consensus/authentication/signatures.ts',
    find: ` && this.#manifest.by === verifier`,
    replace: ``,
    why: 'A verified manifest is accepted under any key, so a program can sign for clients that gave it no warrant.',
    killer: {
      file: 'authentication/warrants.test.ts',
      test: 'is required for each client, even if the program signs for others too',
    },
  },
  'pbft-reply-mac-of-anybody': {
    protocol: 'pbft',
    file: 'consensus/authentication/request-macs.ts',
    find: `    const key = this.#keys.get(replica)
`,
    replace: `    const of = { suite: this.#options.suite, bytes: reply }
    const key = [...this.#keys.values()].find((one) => one !== null && isMacAt(mac, 0, { ...of, key: one }))
`,
    why: 'The client accepts a reply with the MAC of another replica than it names, so one faulty replica can answer for f+1.',
  },
  'pbft-request-by-number-alone': {
    protocol: 'pbft',
    file: 'consensus/auth.ts',
    find: `for each request.
  if (auth === undefined || auth.length < PRINCIPAL_BYTES) return`,
    replace: `for each request.
  if (auth === undefined || auth.length >= 0) return`,
    why: "Requests are identified by session and sequence number without the client's key, so another client can keep one from being ordered.",
  },
  'pbft-requests-of-a-proposal-not-verified': {
    protocol: 'pbft',
    file: 'consensus/authentication/keyring.ts',
    find: `if (message.type === 'PrePrepare' && message.batch !== null) {`,
    replace: `if (message.type === 'PrePrepare' && message.batch?.requests.length === 0) {`,
    why: 'Requests in a proposal are not verified, so a faulty primary can invent them.',
  },
  'pbft-sealed-without-the-cluster': {
    protocol: 'pbft',
    file: 'consensus/authentication/realm.ts',
    find: '  writeText(w, clusterId)\n',
    replace: "  writeText(w, clusterId === '' ? '' : 'any')\n",
    why: 'Signatures of requests and replies do not include the cluster, so they are valid in others.',
  },
  'pbft-sealed-without-the-epoch': {
    protocol: 'pbft',
    file: 'consensus/authentication/realm.ts',
    find: '  w.varint(epoch)\n',
    replace: '  w.varint(0 * epoch)\n',
    why: 'Signatures of requests and replies do not include the epoch, so they remain valid after a change of keys.',
  },
  'pbft-small-order-keys': {
    protocol: 'pbft',
    file: 'crypto/strict.ts',
    find: `if (SMALL_ORDER.some((one) => equalBytes(one, publicKey)))`,
    replace: `if (publicKey.length === 0)`,
    why: 'Public keys of small order are accepted, so anybody can sign for them.',
  },
  'pbft-small-order-signatures': {
    protocol: 'pbft',
    file: 'crypto/strict.ts',
    find: 'return !SMALL_ORDER.some((one) => equalBytes(one, r))',
    replace: 'return r.length === 32 || !SMALL_ORDER.some((one) => equalBytes(one, r))',
    why: 'Signatures with an R of small order are accepted by some implementations and rejected by others.',
  },
  'pbft-warrant-for-any-session': {
    protocol: 'pbft',
    file: 'consensus/authentication/warrants.ts',
    find: `w.varint(of.session)`,
    replace: `w.varint(0)`,
    why: "A warrant is not bound to a session, so whoever has the program's key can send requests for its clients forever.",
  },
  'pbft-warrant-opens-sessions': {
    protocol: 'pbft',
    file: 'consensus/authentication/client-keys.ts',
    find: `if (session === 0) return null`,
    replace: ``,
    why: "A program's key can open sessions for its clients, which only the client may do.",
  },
}
