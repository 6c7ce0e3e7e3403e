import { expect, it } from 'vitest'
import { NO_FEATURES, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { RefusalCode } from '../../../src/gen/quorate/peer/v1/peer.js'
import {
  judgeReply,
  makeHello,
  makeReply,
  refusalOf,
} from '../../../src/rpc/communicator/handshake.js'
import type { NodeIdentity } from '../../../src/rpc/communicator/types.js'

const EMPTY = new Uint8Array(0)
const BOOTSTRAP = Buffer.from('who formed')

function identity(nodeId: string, changed: Partial<NodeIdentity> = {}): NodeIdentity {
  const uid = `u-${nodeId}`
  return { clusterId: 'c1', nodeId, uid, incarnation: 1, protocol: 'pbft', groupId: 0, ...changed }
}

/** n1 knows n2, and its directory. */
const members = {
  has: (id: string) => id === 'n2',
  uidOf: (id: string) => (id === 'n2' ? 'u-n2' : undefined),
  wasRemoved: (id: string) => id === 'n3',
  features: () => NO_FEATURES,
}
const callersMembers = {
  has: () => true,
  uidOf: () => undefined,
  wasRemoved: () => false,
  features: () => NO_FEATURES,
}

it.each<[string, Partial<NodeIdentity>, string, RefusalCode]>([
  ['another cluster', { clusterId: 'c2' }, 'n1', RefusalCode.CLUSTER],
  ['another target', {}, 'n3', RefusalCode.TARGET],
  ['a stranger', { nodeId: 'n9' }, 'n1', RefusalCode.MEMBER],
  ['a removed member', { nodeId: 'n3' }, 'n1', RefusalCode.REMOVED],
  ['another protocol', { protocol: 'raft' }, 'n1', RefusalCode.PROTOCOL],
  ['another group', { groupId: 7 }, 'n1', RefusalCode.GROUP],
  ['a malformed Hello', { uid: '' }, 'n1', RefusalCode.MALFORMED],
])(
  '%s is rejected without details of the directory, and learns the reason',
  (_, changed, target, code) => {
    const hello = makeHello(identity('n2', changed), target, () => EMPTY)
    const refusal = refusalOf(identity('n1'), members, hello)
    const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, refusal)
    expect(reply).toMatchObject({ uid: '', bootstrap: EMPTY, refusal: { code } })
    expect(judgeReply(callersMembers, hello, reply)).toEqual({ type: 'refused', refusal })
  },
)

it('a member of the cluster before --force-new-cluster is rejected, and learns what to do', () => {
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  const renewed = identity('n1', { clusterId: 'new', formerClusterId: hello.clusterId })
  const refusal = refusalOf(renewed, members, hello)
  expect(refusal).toMatchObject({ code: RefusalCode.CLUSTER })
  expect(refusal?.text).toMatch(/move the data directory of "n2" away.*quorate member add/)
})

it('unsigned statements are rejected without details of the directory', () => {
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  const refusal = { code: RefusalCode.SIGNATURE, text: 'not signed' }
  const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, refusal)
  expect(reply).toMatchObject({ uid: '', bootstrap: EMPTY })
  expect(judgeReply(callersMembers, hello, reply)).toEqual({ type: 'refused', refusal })
})

it('another directory and an old copy learn the list of members', () => {
  const hello = makeHello(identity('n2', { uid: 'wiped' }), 'n1', () => EMPTY)
  const refusal = refusalOf(identity('n1'), members, hello)
  expect(refusal?.code).toBe(RefusalCode.UID)
  for (const one of [refusal, { code: RefusalCode.START, text: 'old' }]) {
    const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, one)
    expect(reply).toMatchObject({ uid: 'u-n1', bootstrap: BOOTSTRAP })
  }
})

it('a welcomed peer learns the uid, and a welcome without one is ignored', () => {
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, null)
  expect(judgeReply(callersMembers, hello, reply)).toEqual({ type: 'welcome' })
  expect(judgeReply(callersMembers, hello, { ...reply, uid: '' }).type).toBe('refused')
})

it('a member of 0.1.0 is welcome until a feature is enabled, and then learns which release it needs', () => {
  const upgraded = { ...members, features: () => SUPPORTED_FEATURES }
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  const old = { ...hello, features: [] }
  expect(refusalOf(identity('n1'), members, old)).toBeNull()
  expect(refusalOf(identity('n1'), upgraded, hello)).toBeNull()
  expect(refusalOf(identity('n1'), upgraded, old)).toEqual({
    code: RefusalCode.VERSION,
    text: 'this cluster was upgraded to Quorate 0.8.0: start 0.8.0 or later on n2',
  })
  const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, null)
  const callers = { ...callersMembers, features: () => SUPPORTED_FEATURES }
  expect(judgeReply(callers, hello, reply).type).toBe('welcome')
  const refused = judgeReply(callers, hello, { ...reply, features: ['of-a-later-release'] })
  expect(refused).toMatchObject({ type: 'refused', refusal: { code: RefusalCode.VERSION } })
})
