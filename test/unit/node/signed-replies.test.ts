/** Which clients get the signed replies of a replica, and with how many signatures. */
import { describe, expect, it } from 'vitest'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import {
  MAC_REQUESTS_MAX,
  RequestMacs,
  SIGNATURES_BEFORE_MACS,
} from '../../../src/consensus/authentication/request-macs.js'
import {
  readDigest,
  requestDigest,
  type SigningIdentity,
  signRequests,
  signSubscription,
  verifyRepliesMac,
} from '../../../src/consensus/authentication/sealed.js'
import type { Request } from '../../../src/consensus/contract.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import {
  SignedReplies,
  type SignedRepliesSetup,
} from '../../../src/node/requests/signed-replies.js'
import type {
  AuthenticatedReplies,
  ReplySink,
  ReplySubscription,
} from '../../../src/server/signed-submissions.js'

const clusterId = 'c'
const signerOf = (n: number) => nodeSuite.signer(new Uint8Array(32).fill(n))
const voiceOf = (n: number) => ({ suite: nodeSuite, signer: signerOf(n), clusterId, epoch: 0 })
const anybody = { clients: [], allowAnonymousClients: true }
const replicas = [{ name: 'n1', publicKey: signerOf(1).publicKey }]

class World {
  readonly keyring = new Keyring({
    suite: nodeSuite,
    clusterId,
    epoch: 0,
    replicas,
    ...anybody,
    own: { name: 'n1', signer: signerOf(1) },
  })
  readonly replies: SignedReplies
  #due: (() => void)[] = []
  #index = 0

  constructor(extra: Pick<SignedRepliesSetup, 'lie' | 'readUnordered'> = {}) {
    this.replies = new SignedReplies({
      ...extra,
      replica: 'n1',
      voice: voiceOf(1),
      keyring: this.keyring,
      view: () => 7,
      machine: { storedAnswer: () => null },
      later: (task) => this.#due.push(task),
    })
  }

  apply(requests: Request[], answers = requests.map(({ seq }) => Uint8Array.of(seq))): void {
    this.replies.applied({ index: ++this.#index, time: 1, requests }, answers)
  }

  /** Ends the turn. */
  flush(): void {
    for (const task of this.#due.splice(0)) task()
  }
}

const askedBy = (voice: SigningIdentity, session: number, ...seqs: number[]): Request[] =>
  signRequests(
    voice,
    seqs.map((seq) => ({ session, seq, ackedThrough: 0, command: Uint8Array.of(seq) })),
  )
const asked = (client: number, ...seqs: number[]): Request[] =>
  askedBy(voiceOf(client), client, ...seqs)

/** A client with MACs. This replica has verified enough of its signatures to accept them. */
function known({ keyring }: World, n: number): SigningIdentity {
  const voice = { ...voiceOf(n), macs: new RequestMacs({ ...voiceOf(n), replicas }, 0) }
  for (let seq = 0; seq < SIGNATURES_BEFORE_MACS; seq++)
    expect(askedBy(voice, n, seq).every((one) => keyring.verifyRequest(one))).toBe(true)
  return voice
}

function ear(): { readonly hear: ReplySink; readonly words: AuthenticatedReplies[] } {
  const words: AuthenticatedReplies[] = []
  return { hear: (word) => words.push(word), words }
}

const seqsOf = (words: readonly AuthenticatedReplies[]) =>
  words.map(({ answers }) => answers.map(({ session, seq }) => `${session}:${seq}`))

describe('signed replies', () => {
  it('send a listener one batch for a turn, for all of its keys', () => {
    const w = new World()
    const [a, b] = [ear(), ear()]
    for (const client of [20, 21]) w.replies.listen(signSubscription(voiceOf(client), 'n1'), a.hear)
    w.replies.listen(signSubscription(voiceOf(21), 'n1'), b.hear)
    w.apply(asked(20, 1, 2))
    w.apply(asked(21, 1))
    w.apply(asked(22, 1))
    expect(a.words).toEqual([])
    w.flush()
    expect(seqsOf(a.words)).toEqual([['20:1', '20:2', '21:1']])
    expect(seqsOf(b.words)).toEqual([['21:1']])
    const before = w.keyring.counters.verifications
    for (const { voucher, answers } of [...a.words, ...b.words]) {
      expect(voucher).toMatchObject({ replica: 'n1', view: 7 })
      expect(w.keyring.verifyReplies({ ...voucher, answers }, voucher.seal)).toBe(true)
    }
    expect(w.keyring.counters.verifications).toBe(before + 1)
  })

  it('use MACs for small batches to clients that have shared a key, and signatures otherwise', () => {
    const w = new World()
    const clients = Array.from({ length: MAC_REQUESTS_MAX + 1 }, (_, i) => known(w, 20 + i))
    const ears = clients.map((client) => {
      const { hear, words } = ear()
      w.replies.listen(signSubscription(client, 'n1'), hear)
      return words
    })
    let seq = 0
    /** Whether the replies have MACs if this number of clients send `each` requests that are applied in one turn. */
    const areMacs = (count: number, each: number): boolean[] => {
      for (const client of clients.slice(0, count))
        for (let i = 0; i < each; i++) w.apply(askedBy(client, 1, ++seq))
      w.flush()
      return ears.slice(0, count).map((words, i) => {
        const { voucher, answers } = words.pop()!
        expect(answers).toHaveLength(each)
        const isMac = verifyRepliesMac(clients[i]!, { ...voucher, answers }, voucher.seal)
        expect(w.keyring.verifyReplies({ ...voucher, answers }, voucher.seal)).toBe(!isMac)
        return isMac
      })
    }
    expect(areMacs(1, 1)).toEqual([true])
    expect(areMacs(1, MAC_REQUESTS_MAX)).toEqual([true])
    expect(areMacs(MAC_REQUESTS_MAX, 1)).not.toContain(false)
    expect(areMacs(1, MAC_REQUESTS_MAX + 1)).toEqual([false])
    expect(areMacs(MAC_REQUESTS_MAX + 1, 1)).not.toContain(false)
  })

  it('use a signature for several clients on one stream', () => {
    const w = new World()
    const { hear, words } = ear()
    const clients = [known(w, 20), known(w, 21)]
    for (const client of clients) w.replies.listen(signSubscription(client, 'n1'), hear)
    for (const client of clients) w.apply(askedBy(client, 1, 1))
    w.flush()
    expect(words).toHaveLength(1)
    const { voucher, answers } = words[0]!
    expect(answers).toHaveLength(2)
    expect(w.keyring.verifyReplies({ ...voucher, answers }, voucher.seal)).toBe(true)
  })

  it('are limited by the size of a message', () => {
    const w = new World()
    const { hear, words } = ear()
    w.replies.listen(signSubscription(voiceOf(20), 'n1'), hear)
    const large = new Uint8Array(100 * 1024)
    w.apply(asked(20, 1, 2, 3, 4, 5), [large, large, large, new Uint8Array(1024 * 1024), large])
    w.flush()
    expect(seqsOf(words)).toEqual([['20:1', '20:2'], ['20:3'], ['20:4'], ['20:5']])
  })

  it('notify a caller of a single request once', () => {
    const w = new World()
    const happened: string[] = []
    const [first, second, third] = asked(20, 1, 2, 3) as [Request, Request, Request]
    const waiting = (name: string, hears: boolean) => ({
      hear: hears
        ? ({ answers }: AuthenticatedReplies) => happened.push(`${name} ${answers.length}`)
        : null,
      answered: () => happened.push(`${name} answered`),
    })
    w.replies.listen(signSubscription(voiceOf(20), 'n1'), () => happened.push('listener'))
    const expected = w.replies.expect(first, waiting('a', false))
    w.replies.expect(first, waiting('b', true))
    w.replies.expect(second, waiting('c', true))
    const gone = w.replies.expect(third, waiting('d', true))
    expect(gone.callOff()).toBe(true)
    w.apply([first, third])
    expect(expected.callOff()).toBe(false)
    w.flush()
    expect(happened).toEqual(['listener', 'b 1', 'a answered', 'b answered'])
  })

  it('release callers even if a Byzantine replica sends nothing', () => {
    const w = new World({ lie: () => null })
    const { hear, words } = ear()
    w.replies.listen(signSubscription(voiceOf(20), 'n1'), hear)
    const [request] = asked(20, 1)
    let over = 0
    w.replies.expect(request!, { hear: null, answered: () => over++ })
    w.apply([request!])
    w.flush()
    expect([words.length, over]).toEqual([0, 1])
  })

  it('drop listeners that unsubscribe', () => {
    const w = new World()
    const { hear, words } = ear()
    const proof = signSubscription(voiceOf(20), 'n1')
    const listen = () => w.replies.listen(proof, hear) as ReplySubscription
    const [before, after] = [listen(), listen()]
    before.end()
    w.apply(asked(20, 1))
    w.flush()
    expect(seqsOf(words)).toEqual([['20:1']])
    after.end()
    w.apply(asked(20, 2))
    w.flush()
    expect(words).toHaveLength(1)
  })
})

describe('a read that is not ordered', () => {
  const read = (w: World, request: Request) => {
    const { hear, words } = ear()
    const outcome = { words, isDeclined: false }
    w.replies.read(request, { hear, answered() {} }, () => {
      outcome.isDeclined = true
    })
    return outcome
  }

  it('gets an answer that is valid neither for the ordered request nor for another epoch', () => {
    const w = new World({
      readUnordered: (_, done) => done({ epoch: 3, answer: Uint8Array.of(1) }),
    })
    const [request] = asked(20, 1)
    const { words } = read(w, request!)
    w.flush()
    const [answered] = words[0]!.answers
    const digest = requestDigest(voiceOf(20), request!)
    expect(answered).toMatchObject({ readEpoch: 3, request: readDigest(voiceOf(20), digest, 3) })
    expect(answered!.request).not.toEqual(digest)
    expect(answered!.request).not.toEqual(readDigest(voiceOf(20), digest, 2))
  })

  it('is declined after 16 MiB of answers in one turn', () => {
    const answer = new Uint8Array(8 * 1024 * 1024)
    const w = new World({ readUnordered: (_, done) => done({ epoch: 0, answer }) })
    const [a, b, c, d] = asked(20, 1, 2, 3, 4)
    expect([a, b, c].map((one) => read(w, one!).isDeclined)).toEqual([false, false, true])
    w.flush()
    expect(read(w, d!).isDeclined).toBe(false)
  })
})
