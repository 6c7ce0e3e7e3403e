/** What a member answers to nodes that join by themselves, and what it makes of its peers' answers. */
import { describe, expect, it } from 'vitest'
import { SILENT } from '../../../../src/base/log.js'
import type { AnyChange } from '../../../../src/consensus/member-change.js'
import { autoJoinRoutes } from '../../../../src/node/auto-join/admission.js'
import { callInit, NO_GRANT } from '../../../../src/node/auto-join/init-call.js'
import {
  InquiryClient,
  type InquiryFields,
  type InquiryReply,
  inquiryRoute,
  NO_CLUSTER,
} from '../../../../src/node/auto-join/inquiry.js'
import { watchForRemoval } from '../../../../src/node/auto-join/left-behind.js'
import type { RaftNode } from '../../../../src/node/protocols/raft-membership.js'
import { at, calledWith, member, type Stage, staged } from './stage.js'

const [UID, OTHER_UID] = ['a'.repeat(32), 'b'.repeat(32)]
const APPLIES = { applies: true, uid: UID }
const DETAILS = { name: 'n3', peerUrls: [] }

/** The member n1, which leads n2 and has lost n3. */
const GIVEN = {
  formed: true,
  isAdded: false,
  leader: 'n1' as string | null,
  hasCore: true,
  isChanging: false,
  isRefused: false,
  changeMs: 0,
  connected: ['n2'],
  removed: [] as string[],
  seesSecondCluster: false,
  third: { id: 'n3', uid: OTHER_UID } as object,
  learners: [] as string[],
  wanted: undefined as string[] | undefined,
}
type Given = Partial<typeof GIVEN>

function memberOf(stage: Stage, more: Given) {
  const given = { ...GIVEN, ...more }
  const { leader, learners, wanted } = given
  const seen = { changes: [] as AnyChange[], isOut: false, problem: null as unknown }
  const list = ['n1', 'n2', 'n3'].map((id) => member(id))
  const configuration = { members: [{ id: 'n2', uid: UID }, given.third], learners, wanted }
  const cluster = { clusterId: 'c', etcdClusterId: '1', clusterToken: 't', initialToken: 't' }
  const changeMembers = async (change: AnyChange) => {
    const id = `${8 + seen.changes.push(change)}@2`
    await stage.cluster.sleep(given.changeMs)
    if (given.isRefused) return { type: 'Refused', refusal: 'no-quorum' }
    list.push(member(id, 'n3', { name: 'n3' }))
    configuration.members.push({ id, uid: UID, details: DETAILS })
    return { type: 'Changed', id }
  }
  const node = {
    name: 'n1',
    config: stage.joining(
      given.isAdded ? { remembered: { ...cluster, nodeId: 'n1', members: list } } : {},
    ),
    dataDir: { path: '/data', identity: { formed: given.formed, uid: UID } },
    replica: {
      ...{ leader, leads: leader === 'n1' },
      core: given.hasCore ? { configuration } : undefined,
    },
    requests: { firstFeatures: { hasBaseline: true } },
    members: {
      ...{ list, changeMembers, clusterId: 'c', isChanging: given.isChanging },
      toPeers: stage.access.way,
      cluster: () => cluster,
      nameOf: (id: string) => id,
      isConnected: (id: string) => given.connected.includes(id),
      wasRemoved: (id: string) => given.removed.includes(id),
      heardRemoved: () => Object.assign(seen, { isOut: true }),
    },
    status: {
      notReady: () => null,
      problems: {
        secondCluster: { isThere: given.seesSecondCluster },
        note: (_: string, problem: unknown) => Object.assign(seen, { problem }),
      },
    },
    life: { clock: { after: (ms: number, task: () => void) => setTimeout(task, ms) } },
    log: SILENT,
  }
  return { node: node as unknown as RaftNode, seen }
}

/** Serves n1. `ask` calls it as n3. */
async function serving(stage: Stage, given: Given = {}) {
  const { node, seen } = memberOf(stage, given)
  await stage.serve('n1', ...autoJoinRoutes(node))
  const inquirer = new InquiryClient(stage.joining(), 'n3', stage.access.way)
  return {
    changes: seen.changes,
    ask: (question: InquiryFields) => inquirer.ask(at('n1'), question),
  }
}

describe('a member that is asked', { tags: ['slow'] }, () => {
  const ADDED = { id: 'n3', uid: OTHER_UID, details: DETAILS }

  it.each<[string, Given, InquiryFields, Partial<InquiryReply>]>([
    ['no cluster while it forms one', { formed: false }, APPLIES, { clusterId: '' }],
    [
      'its cluster as soon as it is added',
      { formed: false, isAdded: true },
      {},
      { clusterId: 'c' },
    ],
    ['its cluster while it reads its log', { hasCore: false }, APPLIES, { clusterId: 'c' }],
    ['the leader to an applicant', { leader: 'n2' }, APPLIES, { leaderEndpoint: at('n2') }],
    ['a connected member of that name', { connected: ['n3'] }, {}, { isNameConnected: true }],
    ['the directory that it formed with', {}, { uid: OTHER_UID }, { isInitialDirectory: true }],
    ['no other directory as that one', {}, { uid: UID }, { isInitialDirectory: false }],
    [
      'no initial directory once the members have changed',
      { third: ADDED },
      { uid: OTHER_UID },
      { isInitialDirectory: false },
    ],
    ['a removal', { removed: ['n3'] }, { nodeId: 'n3' }, { wasRemoved: true }],
    ['no removal to a present member', {}, { nodeId: 'n3' }, { wasRemoved: false }],
    ['no removal to a node without an id', { removed: [''] }, {}, { wasRemoved: false }],
    [
      'no removal while there is a second cluster',
      { removed: ['n3'], seesSecondCluster: true },
      { nodeId: 'n3' },
      { wasRemoved: false },
    ],
  ])('reports %s', (_, given, question, expected) =>
    staged(async (stage) => {
      const { ask, changes } = await serving(stage, given)
      expect(await ask(question)).toMatchObject({ ...expected, admitted: undefined })
      expect(changes).toEqual([])
    }),
  )

  it('tells init that there is a cluster as soon as it is added', () =>
    staged(async (stage) => {
      await serving(stage, { formed: false, isAdded: true })
      const answer = await callInit(at('n1'), NO_GRANT, stage.access)
      expect(answer).toMatchObject({ knows: 'n1 is a member of a cluster', plan: '' })
    }))
})

describe('the leader', { tags: ['slow'] }, () => {
  const learner = (uid: string) => ({
    third: { id: '7@1', uid, details: DETAILS },
    learners: ['7@1'],
  })

  it.each<[string, Given, string]>([
    ['a new id in the place of a lost voter', {}, '9@2'],
    ['the same id if its last answer was lost', learner(UID), '7@1'],
    ['a new id in the place of a learner with another directory', learner(OTHER_UID), '9@2'],
    ['a new id although a voter has the same directory', { third: { id: 'n3', uid: UID } }, '9@2'],
  ])('gives an applicant %s', (_, given, nodeId) =>
    staged(async (stage) => {
      const { ask } = await serving(stage, given)
      expect(await ask(APPLIES)).toMatchObject({ admitted: { nodeId } })
    }),
  )

  it.each<[string, Given, string, string]>([
    ['its uid is malformed', {}, '', 'malformed'],
    ['a change is not committed', { ...learner(UID), isChanging: true }, UID, 'changed now'],
    ['its name is not wanted', { third: { id: 'n4' }, wanted: ['n4'] }, UID, 'does not want'],
    ['a member of its name is connected', { connected: ['n3'] }, UID, 'a moment ago'],
  ])('changes nothing for an applicant if %s', (_, given, uid, why) =>
    staged(async (stage) => {
      const { ask, changes } = await serving(stage, given)
      expect(await ask({ applies: true, uid })).toContain(why)
      expect(changes).toEqual([])
    }),
  )

  it('says why an admission has failed, and lets the applicant retry', () =>
    staged(async (stage) => {
      const { ask } = await serving(stage, { isRefused: true })
      expect(await ask(APPLIES)).toContain('does not reach a majority')
      expect(await ask(APPLIES)).toContain('does not reach a majority')
    }))

  it('admits only one of two concurrent applicants with the same name', () =>
    staged(async (stage) => {
      const { ask, changes } = await serving(stage, { changeMs: 500 })
      const answers = await Promise.all([ask(APPLIES), ask({ applies: true, uid: 'c'.repeat(32) })])
      expect(answers).toContainEqual(expect.stringContaining('changed now'))
      expect(changes).toHaveLength(1)
    }))

  it('gives an admitted node time to connect before another of its name may replace it', () =>
    staged(async (stage) => {
      const { ask } = await serving(stage)
      const second = { applies: true, uid: 'c'.repeat(32) }
      await ask(APPLIES)
      expect(await ask(second)).toContain('a moment ago')
      await stage.cluster.sleep(6_000)
      expect(await ask(second)).toMatchObject({ admitted: { nodeId: '10@2' } })
    }))
})

describe('an inquiry', { tags: ['slow'] }, () => {
  const [OWN, OTHER] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]
  const of = (holder: string) => `URI:quorate:${holder.replace(' ', '/simulated/')}`

  it.each([
    ["a member's certificate", null, null, 'n3', of('member n3'), 'answered'],
    ['the certificate of a new member', null, null, 'n4', of('member n4'), 'answered'],
    ["another member's certificate", null, null, 'n3', of('member n2'), 'refused'],
    ["a client's certificate", null, null, 'n3', of('client n3'), 'refused'],
    ['neither a certificate nor a secret', null, null, 'n3', '', 'refused'],
    ['the secret', OWN, OWN, 'n3', '', 'answered'],
    ['another secret', OWN, OTHER, 'n3', '', 'refused'],
    ['a name that no node can have', OWN, OWN, '9@2', '', 'refused'],
    ['a secret that the member lacks', null, OWN, 'n3', of('member n3'), 'not believed'],
  ])('with %s', (_, ofMember, ofCaller, name, certificate, expected) =>
    staged(async (stage) => {
      const configWith = (secret: Uint8Array | null) =>
        stage.joining({ peerAuth: { secret, mode: null } })
      let ifError = 'refused'
      const route = inquiryRoute(configWith(ofMember), 'n1', () => {
        ifError = 'not believed'
        return NO_CLUSTER
      })
      await stage.serve('n1', certificate === '' ? route : calledWith(certificate, route))
      const inquirer = new InquiryClient(configWith(ofCaller), name, stage.access.way)
      const answer = await inquirer.ask(at('n1'), {})
      expect(typeof answer === 'string' ? ifError : 'answered').toBe(expected)
    }),
  )

  it('waits longer for an admission than for other answers', () =>
    staged(async (stage) => {
      const slowly = () => stage.cluster.sleep(4_000).then(() => NO_CLUSTER)
      await stage.serve('n1', inquiryRoute(stage.joining(), 'n1', slowly))
      const inquirer = new InquiryClient(stage.joining(), 'n3', stage.access.way)
      expect(await inquirer.ask(at('n1'), {})).toBeTypeOf('string')
      expect(await inquirer.ask(at('n1'), APPLIES)).toMatchObject({ name: 'n1' })
    }))
})

describe('a member without a leader', { tags: ['slow'] }, () => {
  const LED = { clusterId: 'c', leaderEndpoint: at('n2') }
  const FORMING = { formed: false }

  it.each<[string, string, Given, Partial<InquiryReply>]>([
    ['is out', 'its cluster has removed it', {}, { clusterId: 'c', wasRemoved: true }],
    ['stays', 'its cluster still has it', {}, LED],
    ['stays', 'another cluster has removed its id', {}, { clusterId: 'd', wasRemoved: true }],
    ['reports', 'another cluster has a leader', {}, { ...LED, clusterId: 'd' }],
    ['is out', 'the cluster has formed without it', FORMING, LED],
    ['stays', 'the cluster has formed with it', FORMING, { ...LED, isInitialDirectory: true }],
    [
      'stays',
      'it has found a leader again',
      { leader: 'n2' },
      { clusterId: 'c', wasRemoved: true },
    ],
    ['stays', 'it has just been added', { ...FORMING, isAdded: true }, LED],
  ])('%s if %s', (expected, _, given, answer) =>
    staged(async (stage) => {
      const { node, seen } = memberOf(stage, { leader: null, ...given })
      const route = inquiryRoute(stage.joining(), 'n2', () => ({ ...NO_CLUSTER, ...answer }))
      await stage.serve('n2', route)
      watchForRemoval(node)
      await stage.cluster.sleep(5_000)
      const ifIn = seen.problem === null ? 'stays' : 'reports'
      expect(seen.isOut ? 'is out' : ifIn).toBe(expected)
    }),
  )

  it('acts on no answer that arrives after it was closed', () =>
    staged(async (stage) => {
      const { node, seen } = memberOf(stage, { leader: null })
      const closing = () => {
        Object.assign(node.life, { hasEnded: true })
        return { ...NO_CLUSTER, clusterId: 'c', wasRemoved: true }
      }
      await stage.serve('n2', inquiryRoute(stage.joining(), 'n2', closing))
      watchForRemoval(node)
      await stage.cluster.sleep(5_000)
      expect([node.life.hasEnded, seen.isOut]).toEqual([true, false])
    }))
})
