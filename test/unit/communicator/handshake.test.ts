import { expect, it } from 'vitest'
import { VERSION } from '../../../src/base/version.js'
import {
  BASELINE,
  type Features,
  featuresUpTo,
  NO_FEATURES,
} from '../../../src/consensus/features.js'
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

it.each(['0.1.0', '0.2.0', '0.7.0'])('rejects a member of %s with the upgrade step', (release) => {
  const features = [...featuresUpTo(release)]
  const refusal = {
    code: RefusalCode.VERSION,
    text: expect.stringMatching(/too old .* 0\.9\.0 and run `quorate upgrade finish`.* stop all/),
  }
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  expect(refusalOf(identity('n1'), members, { ...hello, features })).toEqual(refusal)
  const reply = { ...makeReply(identity('n1'), hello, () => BOOTSTRAP, null), features }
  expect(judgeReply(callersMembers, hello, reply)).toEqual({ type: 'refused', refusal })
  // That member cannot confirm this node after a restart.
  const waiting = { ...reply, refusal: { code: RefusalCode.UNCONFIRMED, text: 'not yet' } }
  expect(judgeReply(callersMembers, hello, waiting)).toEqual({ type: 'refused', refusal })
})

it('welcomes a member that reads the baseline and names no release', () => {
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  const reply = makeReply(identity('n1'), hello, () => BOOTSTRAP, null)
  expect([hello.release, reply.release]).toEqual([VERSION, VERSION])
  const ofBaseline = { features: [...BASELINE], release: undefined }
  expect(refusalOf(identity('n1'), members, { ...hello, ...ofBaseline })).toBeNull()
  expect(judgeReply(callersMembers, hello, { ...reply, ...ofBaseline }).type).toBe('welcome')
})

it('rejects a member that cannot read an enabled feature', () => {
  const upgraded = { ...members, features: () => new Set([...BASELINE, 'later']) as Features }
  const hello = makeHello(identity('n2'), 'n1', () => EMPTY)
  expect(refusalOf(identity('n1'), upgraded, hello)).toMatchObject({
    code: RefusalCode.VERSION,
    text: expect.stringContaining('this cluster was upgraded to Quorate'),
  })
})
