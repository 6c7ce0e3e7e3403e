/** Bugs in signatures, keys and MACs. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-former-key-votes': {
    file: 'consensus/authentication/replica-keys.ts',
    find: 'findLast(({ since }) => since <= epoch)',
    replace: 'find(({ since }) => since <= epoch)',
    why: 'Votes signed with a replaced key still count, so whoever stole the key can vote.',
    caughtBy: { test: { file: 'authentication/key-change.test.ts', title: 'the founding keys' } },
  },
  'epochs-key-change-of-fewer': {
    file: 'consensus/key-change.ts',
    find: 'if (signers.size < needed)',
    replace: 'if (signers.size < needed - 1)',
    why: "A change of a replica's key is accepted with Q-1 signatures instead of Q.",
    caughtBy: { test: { file: 'authentication/key-change.test.ts', title: 'signed by fewer' } },
  },
  'epochs-unsigned-key-learned': {
    file: 'consensus/authentication/replica-keys.ts',
    find: '!this.#isNext(proof.change)',
    replace: 'proof.change.epoch !== this.epoch + 1',
    why: 'A client takes a new key of a replica from any replica, without the signatures of Q others.',
    caughtBy: {
      test: {
        file: 'authentication/replica-changes.test.ts',
        title: 'a change that too few have signed',
      },
    },
  },
  'member-proof-without-nonces': {
    file: 'consensus/authentication/peer-session.ts',
    find: '.varint(incarnation).chunk(nonce)',
    replace: '.varint(incarnation).chunk(nonce.subarray(0, 0))',
    why: "The handshake's keys do not depend on its nonces, so a recorded handshake can be repeated.",
    caughtBy: {
      test: {
        file: 'authentication/peer-session.test.ts',
        title: 'does not open in another stream: the listener drew another nonce',
      },
    },
    attack: {
      numbers: [],
      defence: 'a handshake is valid only for the nonces that both sides have drawn',
    },
  },
  'pbft-certified-requests-verified-again': {
    file: 'consensus/authentication/keyring.ts',
    find: `    if (message.type === 'PrePrepare' && message.batch !== null) {
`,
    replace: `    if (message.type === 'FetchedBatch' || message.type === 'CommittedBatch')
      if (message.batch?.requests.every((one) => this.verifyRequest(one)) === false) return null
    if (message.type === 'PrePrepare' && message.batch !== null) {
`,
    why: "Requests that Q replicas have committed are verified again, so a replica that does not know a client's key stays behind.",
    caughtBy: {
      test: {
        file: 'authentication/keyring.test.ts',
        title:
          '26: are not verified again if Q replicas have certified them, even after the proposal was rejected',
      },
    },
    attack: {
      numbers: [26],
      defence: 'a replica that rejected a proposal still executes it if Q replicas commit it',
    },
  },
  'pbft-commit-mac-of-anybody': {
    file: 'consensus/authentication/commit-macs.ts',
    find: `const key = this.#keyFrom(commit.sender)`,
    replace: `const key = this.#keysFrom.values().next().value ?? this.#keyFrom(commit.sender)`,
    why: 'A COMMIT is accepted with the MAC of another replica than it names, so one faulty replica can cast all votes.',
    caughtBy: {
      test: {
        file: 'authentication/commit-macs.test.ts',
        title: 'is not accepted as the message of another replica',
      },
    },
  },
  'pbft-commit-macs-never-doubted': {
    file: 'consensus/authentication/commit-macs.ts',
    find: `return this.#host.random() * VERIFIED_ONE_IN >= 1 || this.#isSigned(commit)`,
    replace: `return true`,
    why: 'With a valid MAC the signature of a COMMIT is never checked, so a faulty replica can spoil every certificate that others need to catch up.',
    caughtBy: {
      test: {
        file: 'authentication/commit-macs.test.ts',
        title:
          '26: is detected once a signature is checked, and from then on all its signatures are',
      },
    },
    attack: {
      numbers: [26],
      defence:
        'some signatures are checked in spite of a valid MAC, and all of a replica that sent an invalid one',
    },
  },
  'pbft-forward-whole-or-not': {
    file: 'consensus/authentication/keyring.ts',
    find: 'return requests === null ? null : { ...message, requests }',
    replace: 'return requests?.length === message.requests.length ? message : null',
    why: 'One invalid request makes a replica reject all that were forwarded with it, so one client can block others (Aardvark).',
    caughtBy: {
      test: {
        file: 'authentication/keyring.test.ts',
        title: '26: are omitted from a Forward if invalid, and make a PrePrepare invalid',
      },
    },
    attack: {
      numbers: [26],
      defence: 'an invalid request does not affect others in the same message',
    },
  },
  'pbft-key-with-any-stranger': {
    file: 'consensus/authentication/request-macs.ts',
    find: `    if ((this.#counts.get(id) ?? 0) < SIGNATURES_BEFORE_MACS) return null
`,
    replace: '',
    why: 'A replica computes a shared secret for any client that sends MACs, which costs ten times a verification, so strangers can slow it down.',
    caughtBy: {
      test: {
        file: 'authentication/request-macs.test.ts',
        title:
          '26: gets a shared secret after many verified signatures, which are verified until then',
      },
    },
    attack: {
      numbers: [26],
      defence:
        'a replica computes a shared secret only after sixteen verified signatures of the client',
    },
  },
  'pbft-keys-off-the-curve': {
    file: 'crypto/strict.ts',
    find: 'if (!isPoint(publicKey))',
    replace: 'if (publicKey.length === 0)',
    why: 'Public keys that are no point of the curve, or not canonical, are accepted, although implementations disagree about their signatures.',
    caughtBy: {
      test: {
        file: 'crypto/suites.test.ts',
        title: '24: rejects public keys that are not a point or not in the canonical encoding',
      },
    },
    attack: {
      numbers: [24],
      defence: 'public keys that are no point of the curve, or not canonical, are rejected',
    },
  },
  'pbft-mac-enough-to-order': {
    file: 'consensus/authentication/keyring.ts',
    find: `const isGenuine = this.verifyRequest(request)`,
    replace: `const isGenuine = this.#clients.verifyProposed(request)`,
    why: 'The primary orders requests by their MAC alone, so a client can make backups reject its proposals (Aardvark).',
    caughtBy: {
      test: {
        file: 'authentication/request-macs.test.ts',
        title:
          '26: is rejected if it has a valid MAC but an invalid signature, by the primary and in a Forward',
      },
    },
    attack: {
      numbers: [26],
      defence:
        'the first replica that gets a request verifies its signature, and only backups may rely on a MAC',
    },
  },
  'pbft-manifest-for-any-request': {
    file: 'consensus/authentication/manifest.ts',
    find: `if (manifest[from + i] !== digest[i]) return false`,
    replace: `if (manifest[from + i] === undefined) return false`,
    why: "The digest of a request is not compared with its signed manifest, so anybody who has seen one signature can send requests in the client's name.",
    caughtBy: {
      test: {
        file: 'authentication/manifest.test.ts',
        title: 'gives every request the same result as individual verification',
      },
    },
  },
  'pbft-manifest-of-anybody': {
    file: 'consensus/authentication/signatures.ts',
    find: ` && this.#manifest.by === verifier`,
    replace: ``,
    why: 'A verified manifest is accepted under any key, so a program can sign for clients that gave it no warrant.',
    caughtBy: {
      test: {
        file: 'authentication/warrants.test.ts',
        title: 'is required for each client, even if the program signs for others too',
      },
    },
  },
  'pbft-reply-mac-of-anybody': {
    file: 'consensus/authentication/request-macs.ts',
    find: `    const key = this.#keys.get(replica)
`,
    replace: `    const of = { suite: this.#options.suite, bytes: reply }
    const key = [...this.#keys.values()].find((one) => one !== null && isMacAt(mac, 0, { ...of, key: one }))
`,
    why: 'The client accepts a reply with the MAC of another replica than it names, so one faulty replica can answer for f+1.',
    caughtBy: {
      test: {
        file: 'authentication/request-macs.test.ts',
        title:
          '26: is valid for the named replica, for the client that sent the request, and for its content',
      },
    },
    attack: {
      numbers: [26],
      defence:
        'a reply needs the MAC of the replica that it names, and is valid only for its client',
    },
  },
  'pbft-request-by-number-alone': {
    file: 'consensus/auth.ts',
    find: `for each request.
  if (auth === undefined || auth.length < PRINCIPAL_BYTES) return`,
    replace: `for each request.
  if (auth === undefined || auth.length >= 0) return`,
    why: "Requests are identified by session and sequence number without the client's key, so another client can keep one from being ordered.",
    caughtBy: {
      test: {
        file: 'consensus/pbft/request-identity.test.ts',
        title: '26: a request with the number of another client does not replace it',
      },
    },
    attack: {
      numbers: [26],
      defence: "requests are identified by the client's key as well as session and sequence number",
    },
  },
  'pbft-requests-of-a-proposal-not-verified': {
    file: 'consensus/authentication/keyring.ts',
    find: `if (message.type === 'PrePrepare' && message.batch !== null) {`,
    replace: `if (message.type === 'PrePrepare' && message.batch?.requests.length === 0) {`,
    why: 'Requests in a proposal are not verified, so a faulty primary can invent them.',
    caughtBy: {
      test: {
        file: 'authentication/keyring.test.ts',
        title: '26: are omitted from a Forward if invalid, and make a PrePrepare invalid',
      },
    },
    attack: {
      numbers: [26],
      defence: 'clients sign their requests, and each replica verifies them',
    },
  },
  'pbft-sealed-without-the-cluster': {
    file: 'consensus/authentication/realm.ts',
    find: '  writeText(w, clusterId)\n',
    replace: "  writeText(w, clusterId === '' ? '' : 'any')\n",
    why: 'Signatures of requests and replies do not include the cluster, so they are valid in others.',
    caughtBy: {
      test: {
        file: 'authentication/realm.test.ts',
        title: '21: is valid only in its own cluster and epoch',
      },
    },
    attack: {
      numbers: [21],
      defence: 'signatures of requests, replies, warrants and handshakes cover the cluster',
    },
  },
  'pbft-sealed-without-the-epoch': {
    file: 'consensus/authentication/realm.ts',
    find: '  w.varint(epoch)\n',
    replace: '  w.varint(0 * epoch)\n',
    why: 'Signatures of requests and replies do not include the epoch, so they remain valid after a change of keys.',
    caughtBy: {
      test: {
        file: 'authentication/realm.test.ts',
        title: '21: is valid only in its own cluster and epoch',
      },
    },
    attack: {
      numbers: [21],
      defence: 'signatures of requests, replies, warrants and handshakes cover the epoch',
    },
  },
  'pbft-small-order-keys': {
    file: 'crypto/strict.ts',
    find: `if (SMALL_ORDER.some((one) => equalBytes(one, publicKey)))`,
    replace: `if (publicKey.length === 0)`,
    why: 'Public keys of small order are accepted, so anybody can sign for them.',
    caughtBy: {
      test: {
        file: 'crypto/suites.test.ts',
        title: '24: rejects public keys of small order, in every encoding',
      },
    },
    attack: { numbers: [24], defence: 'public keys of small order are rejected' },
  },
  'pbft-small-order-signatures': {
    file: 'crypto/strict.ts',
    find: 'return !SMALL_ORDER.some((one) => equalBytes(one, r))',
    replace: 'return r.length === 32 || !SMALL_ORDER.some((one) => equalBytes(one, r))',
    why: 'Signatures with an R of small order are accepted by some implementations and rejected by others.',
    caughtBy: { test: { file: 'crypto/suites.test.ts', title: '24: rejects an R of small order' } },
    attack: {
      numbers: [24],
      defence: 'signatures with an R of small order are rejected by all implementations',
    },
  },
  'pbft-warrant-for-any-session': {
    file: 'consensus/authentication/warrants.ts',
    find: `w.varint(of.session)`,
    replace: `w.varint(0)`,
    why: "A warrant is not bound to a session, so whoever has the program's key can send requests for its clients forever.",
    caughtBy: {
      test: {
        file: 'authentication/warrants.test.ts',
        title: '21: is not valid in another session',
      },
    },
    attack: { numbers: [21], defence: 'a warrant is valid for one session' },
  },
  'pbft-warrant-opens-sessions': {
    file: 'consensus/authentication/client-keys.ts',
    find: `if (session === 0) return null`,
    replace: ``,
    why: "A program's key can open sessions for its clients, which only the client may do.",
    caughtBy: {
      test: {
        file: 'authentication/warrants.test.ts',
        title: '26: cannot open a session, because the client signs that itself',
      },
    },
    attack: { numbers: [26], defence: "a program's key cannot open sessions for its clients" },
  },
}
