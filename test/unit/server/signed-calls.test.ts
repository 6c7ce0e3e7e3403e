/** Calls to one PBFT replica while users are on, from the real client through the real gate. */
import { expect, it, onTestFinished } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { Client } from '../../../src/client/index.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { LocalChannel } from '../../../src/rpc/local-channel.js'
import { faultInjection } from '../../../src/rpc/services.js'
import { SIGNATURE } from '../../../src/rpc/signed-call.js'
import { type Route, unary } from '../../../src/rpc/types.js'
import { withAdmission } from '../../../src/server/admission.js'
import { CallVerifier, CHALLENGE_MS, NONCES_MAX } from '../../../src/server/call-verifier.js'

const keyOf = (seed: number) => nodeSuite.signer(new Uint8Array(32).fill(seed))
const [root, app, stranger, unlisted] = [keyOf(1), keyOf(2), keyOf(3), keyOf(4)]
const ROLES = new Map(
  [root, unlisted, app].map((one) => [toHex(one.publicKey), one === app ? 'app' : 'root']),
)
const replicas = ['n1', 'n2', 'n3', 'n4'].map((name, at) => ({
  name,
  publicKey: keyOf(10 + at).publicKey,
}))
const endpoints = new Map(replicas.map(({ name }) => [name, `${name}:1`]))
const keyring = new Keyring({
  ...{ suite: nodeSuite, clusterId: 'c', epoch: 0, replicas, allowAnonymousClients: false },
  clients: [root, app, stranger].map(({ publicKey }, at) => ({ name: `c${at}`, publicKey })),
})
const { setPartition, setByzantine } = faultInjection

/** The replica n1. Every endpoint leads to it, as if the others passed their calls on. */
class Replica {
  nowMs = 0
  catchingUp: string | null = null
  /** The headers of the calls that it has executed. */
  readonly executed: string[] = []
  readonly #routes = new Map<string, Route>()

  constructor() {
    this.restart()
  }

  restart(verify = keyring.verifyCall.bind(keyring)): void {
    const user = (name: string) => {
      const role = ROLES.get(name)
      return role === undefined ? null : { name, roles: [role], noPassword: true, passwordHash: '' }
    }
    const actsAs = (name: string, role: string) => ROLES.get(name) === role
    const keys = { clusterId: 'c', replica: 'n1', verify }
    const signedCalls = new CallVerifier(
      keys,
      { user, actsAs, catchingUp: () => this.catchingUp },
      () => this.nowMs,
    )
    const routes = [setPartition, setByzantine].map((method) =>
      unary<unknown, unknown>(method, (_, context) => {
        this.executed.push(context.metadata(SIGNATURE) ?? '')
        return {}
      }),
    )
    for (const route of withAdmission(routes, { needsSignature: () => true, signedCalls }))
      this.#routes.set(route.method.path, route)
  }

  dial(endpoint: string, metadata = {}): LocalChannel {
    return new LocalChannel(endpoint, { routes: this.#routes, metadata, onError() {} })
  }

  client(signer = root, clusterId = 'c'): Client {
    const pbft = { cluster: { clusterId, replicas, endpoints }, signer }
    const client = new Client({ endpoints: ['n1:1'], pbft, dial: (to) => this.dial(to) })
    onTestFinished(() => client.close())
    return client
  }

  /** Resolves with the header of a call that has cut off n2. */
  async recorded(): Promise<string> {
    await this.client().setPartition('n1:1', ['n2'])
    return this.executed.pop()!
  }

  send(header: string, blockedNodeIds = ['n2']): Promise<unknown> {
    return this.dial('n1:1', { [SIGNATURE]: header }).unary(setPartition, {
      blockedNodeIds,
      ttlMs: 0,
    })
  }
}

const FORGED = 'no client of this cluster has signed'
const ENDED = 'needs a new challenge'

it('executes each call of root once, also after a restart and after a pause', async () => {
  const replica = new Replica()
  const client = replica.client()
  const pause = () => {
    replica.nowMs += 2 * CHALLENGE_MS
  }
  for (const step of [() => {}, () => {}, () => replica.restart(), pause]) {
    step()
    await client.setPartition('n1:1', ['n2'])
  }
  expect(replica.executed).toHaveLength(4)
})

it('refuses callers without the role root, and keys that the cluster file lacks', async () => {
  const replica = new Replica()
  for (const signer of [app, stranger, unlisted])
    await expect(replica.client(signer).setPartition('n1:1', [])).rejects.toMatchObject({
      kind: 'NotPermitted',
    })
  await expect(replica.send('')).rejects.toThrow('permission denied')
  await expect(replica.send('a b c d')).rejects.toThrow(ENDED)
  expect(replica.executed).toEqual([])
})

it('refuses a call that was signed for another replica or cluster', async () => {
  const replica = new Replica()
  await expect(replica.client().setPartition('n4:1', [])).rejects.toThrow(FORGED)
  await expect(replica.client(root, 'other').setPartition('n1:1', [])).rejects.toThrow(FORGED)
  await expect(replica.client().setPartition('n9:1', [])).rejects.toThrow('"endpoint": "n9:1"')
})

it('refuses a signature with another request, method, nonce or challenge', async () => {
  const replica = new Replica()
  const header = await replica.recorded()
  await expect(replica.send(header, ['n3'])).rejects.toThrow(FORGED)
  // This request has the same bytes.
  const other = replica.dial('n1:1', { [SIGNATURE]: header }).unary(setByzantine, { kinds: ['n2'] })
  await expect(other).rejects.toThrow(FORGED)
  await expect(replica.send(header.split(' ').with(1, '0'.repeat(32)).join(' '))).rejects.toThrow(
    FORGED,
  )
  replica.restart()
  const [challenge = ''] = (await replica.recorded()).split(' ')
  await expect(replica.send(header.split(' ').with(0, challenge).join(' '))).rejects.toThrow(FORGED)
})

it('refuses a replay, also after a restart', async () => {
  const replica = new Replica()
  const header = await replica.recorded()
  await expect(replica.send(header)).rejects.toThrow('received before')
  replica.restart()
  await expect(replica.send(header)).rejects.toThrow(ENDED)
})

it('refuses an old challenge', async () => {
  const replica = new Replica()
  const header = await replica.recorded()
  replica.nowMs += CHALLENGE_MS + 1
  await expect(replica.send(header)).rejects.toThrow(ENDED)
})

it('ends its challenges when it forgets the nonces', { tags: 'slow' }, async () => {
  const replica = new Replica()
  replica.restart(() => true)
  const header = await replica.recorded()
  for (let n = 1; n < NONCES_MAX; n++)
    await replica.send(header.split(' ').with(1, String(n).padStart(32, '0')).join(' '))
  await expect(replica.send(header)).rejects.toThrow(ENDED)
})

it('refuses calls while it replays its log', async () => {
  const replica = new Replica()
  replica.catchingUp = 'catching up'
  await expect(replica.recorded()).rejects.toMatchObject({ kind: 'Unavailable' })
})
