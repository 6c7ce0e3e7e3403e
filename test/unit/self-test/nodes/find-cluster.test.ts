/** A node without a member's data, and the command that lets it begin a cluster. */
import { describe, expect, it } from 'vitest'
import { EMPTY } from '../../../../src/base/bytes.js'
import { RANGE } from '../../../../src/client/etcd/methods.js'
import { rangeRequest } from '../../../../src/client/kv.js'
import { encodeAnnouncement } from '../../../../src/consensus/formation/announcement.js'
import type { InquireRequest } from '../../../../src/gen/quorate/peer/v1/peer.js'
import {
  type BootstrapGrant,
  callInit,
  EMPTY_INIT_STATE,
  type InitState,
  initRoute,
  NO_GRANT,
} from '../../../../src/node/auto-join/init-call.js'
import {
  bootstrapPlanOf,
  type InquiryReply,
  inquiryRoute,
  NO_CLUSTER,
} from '../../../../src/node/auto-join/inquiry.js'
import { findCluster } from '../../../../src/node/start/find-cluster.js'
import { init } from '../../../../src/node/start/init.js'
import { BootstrapPermit, GRANT_MS } from '../../../../src/node/start/permit.js'
import { DATA_REFUSED, DISK_FAILED } from '../../../../src/replica/errors.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import { at, calledWith, member, type Stage, staged } from './stage.js'

/** Longer than a node listens for members of an earlier cluster. */
const LISTENED_MS = 12_000
const BACKUP = { restore: { path: '/backup', bumpRevision: 7 } }
const LED = { clusterId: 'c', leaderEndpoint: at('n2') }
const ADMITTED = {
  ...{ nodeId: '9@2', clusterId: 'c', etcdClusterId: '1', clusterToken: 't', initialToken: 't' },
  ...{ members: [member('9@2', 'n1')], proof: EMPTY },
}
const REFUSED = { refused: 'it was removed' }
const UNFORMED = { formed: false }

async function peers(
  stage: Stage,
  answer: (request: InquireRequest) => Partial<InquiryReply>,
  names = ['n2', 'n3'],
) {
  const whole = (request: InquireRequest) => ({ ...NO_CLUSTER, ...answer(request) })
  for (const name of names) await stage.serve(name, inquiryRoute(stage.joining(), name, whole))
}

const agreeing = (stage: Stage) =>
  peers(stage, () => ({ plan: bootstrapPlanOf(false, stage.cluster.id) }))
const admitting = (stage: Stage) =>
  peers(stage, ({ applies }) => (applies ? { admitted: ADMITTED } : LED))

/** Resolves with what n1 tells a client. */
const whyWaiting = ({ cluster }: Stage) =>
  cluster.dialFrom('client')('n1:2379').unary(RANGE, rangeRequest('key')).catch(String)

async function askInit({ access }: Stage, grant = NO_GRANT) {
  const answer = await callInit(at('n1'), grant, access)
  if (answer instanceof RpcError) throw answer
  return answer
}

/** Starts n1 without `bootstrap`, and lets it form a cluster once it has listened. */
async function granted(stage: Stage) {
  await agreeing(stage)
  const finding = findCluster(stage.joining(), stage.parts)
  expect(await stage.within(LISTENED_MS, finding)).toBe('waits')
  await askInit(stage, { ...NO_GRANT, ticket: (await askInit(stage)).ticket })
  return await stage.within(2_000, finding)
}

describe('a node with bootstrap, whose peers agree,', { tags: ['slow'] }, () => {
  const begin = (stage: Stage) =>
    stage.within(LISTENED_MS, findCluster(stage.joining({}, true), stage.parts))

  it('begins no cluster with the directory of a former member', () =>
    staged(async (stage) => {
      stage.writeIdentity(REFUSED)
      await agreeing(stage)
      expect(await begin(stage)).toBe('waits')
      expect(stage.files).toEqual(['node.json'])
    }))

  it.each([
    ['goes on with', {}, 'node.json'],
    ['moves aside, if it had other settings,', { clusterId: 'other' }, 'former-u1/node.json'],
  ])('%s the directory of an interrupted first start', (_, identity, file) =>
    staged(async (stage) => {
      stage.writeIdentity({ ...UNFORMED, ...identity })
      await agreeing(stage)
      expect(await begin(stage)).toBeUndefined()
      expect(stage.files).toEqual([file])
    }),
  )

  it("ends if its directory has etcd's data", () =>
    staged(async (stage) => {
      stage.write('member/snap/db')
      await agreeing(stage)
      expect(await begin(stage)).toMatchObject({ exitCode: DATA_REFUSED })
    }))

  it('does not take the answer of one peer for that of another', () =>
    staged(async (stage) => {
      await agreeing(stage)
      stage.cluster.network.hosts.set('n3', 'n2')
      expect(await begin(stage)).toBe('waits')
      expect(await whyWaiting(stage)).toContain('n3: n2 responds at its address')
    }))

  it('leaves the backup to the node whose name sorts first', () =>
    staged(async (stage) => {
      await peers(stage, () => ({ plan: bootstrapPlanOf(true, stage.cluster.id) }), ['n1', 'n3'])
      const listenPeers = [{ host: 'n2', port: 2380 }]
      const config = stage.joining({ name: 'n2', listenPeers, listenClients: [], ...BACKUP }, true)
      const host = { ...stage.parts.host, network: stage.cluster.networkOf('n2') }
      const reasons: string[] = []
      const parts = { ...stage.parts, host, onWaiting: (why: string) => reasons.push(why) }
      expect(await stage.within(LISTENED_MS, findCluster(config, parts))).toBe('waits')
      expect(reasons).toEqual(['waiting to join: n1 restores the backup'])
    }))

  it.each([
    ['waits', 'a member that it does not list', { nodeId: 'n4' }, true],
    ['waits', 'an added member that it does not list', { nodeId: '9@2', label: 'n4' }, true],
    ['begins', 'a listed member', { nodeId: 'n2' }, true],
    ['begins', 'a node that has formed no cluster', { nodeId: 'n4' }, false],
    ['begins', 'a caller without a valid name', { nodeId: 'n4\n' }, true],
  ])('%s after a call of %s', (expected, _, caller, formed) =>
    staged(async (stage) => {
      await agreeing(stage)
      const beginning = begin(stage)
      await stage.cluster.sleep(1_000)
      const own = { formation: { formed, members: [] }, clientEndpoint: '', start: null }
      const bootstrap = encodeAnnouncement({ ...own, met: [], seal: EMPTY })
      await stage.greet({ ...caller, bootstrap })
      expect((await beginning) ?? 'begins').toBe(expected)
    }),
  )
})

describe('a node that looks for its cluster', { tags: ['slow'] }, () => {
  const find = (stage: Stage, ms = 2_000, more = {}) =>
    stage.within(ms, findCluster(stage.joining(more), stage.parts))

  it("leaves a directory alone that has become a member's meanwhile", () =>
    staged(async (stage) => {
      stage.writeIdentity()
      await admitting(stage)
      expect(await find(stage)).toBeUndefined()
      expect(stage.files).toEqual(['node.json'])
    }))

  it.each([
    ['resumes', 'an interrupted first start', UNFORMED, {}],
    ['waits', 'a former member', REFUSED, {}],
    ['waits', 'a first start with other settings', { ...UNFORMED, clusterId: 'other' }, {}],
    ['waits', 'a first start that a restore is to replace', UNFORMED, BACKUP],
  ])('%s if its peers have formed with the directory of %s', (expected, _, identity, settings) =>
    staged(async (stage) => {
      stage.writeIdentity(identity)
      const clusterId = 'clusterId' in identity ? identity.clusterId : stage.cluster.id
      await peers(stage, ({ uid }) => ({ clusterId, isInitialDirectory: uid === 'u1' }))
      expect((await find(stage, 2_000, settings)) ?? 'resumes').toBe(expected)
    }),
  )

  it.each([
    ['the same cluster has formed without it', { isInitialDirectory: false }],
    ['another cluster knows its directory', { isInitialDirectory: true, clusterId: 'other' }],
  ])('does not resume a first start if %s', (_, answer) =>
    staged(async (stage) => {
      stage.writeIdentity(UNFORMED)
      await peers(stage, () => ({ clusterId: stage.cluster.id, ...answer }))
      expect(await find(stage)).toBe('waits')
    }),
  )

  it("moves neither its lock nor others' files aside when it is admitted", () =>
    staged(async (stage) => {
      stage.writeIdentity(REFUSED)
      for (const name of ['wal/1', 'node.lock', 'notes.txt']) stage.write(name)
      await admitting(stage)
      expect(await find(stage)).toBeUndefined()
      expect(stage.files).toEqual([
        ...['former-u1/node.json', 'former-u1/wal/1'],
        ...['joining', 'members.json', 'node.lock', 'notes.txt'],
      ])
    }))

  it('does not start if its admission cannot be saved', () =>
    staged(async (stage) => {
      stage.failWrites('members.json', 'ENOSPC')
      await admitting(stage)
      expect(String(await find(stage))).toContain('no space left')
    }))

  it('says why the leader refuses, and advises a forced cluster only after a long time without one', () =>
    staged(async (stage) => {
      let { leaderEndpoint } = LED
      await peers(stage, ({ applies }) => {
        if (applies) throw new RpcError(Code.FAILED_PRECONDITION, 'not now')
        return { ...LED, leaderEndpoint }
      })
      expect(await find(stage, 11_000)).toBe('waits')
      expect(await whyWaiting(stage)).toContain('the leader at n2:2380: not now')
      leaderEndpoint = ''
      await stage.cluster.sleep(3_000)
      expect(await whyWaiting(stage)).toMatch(/has no leader$/)
      await stage.cluster.sleep(9_000)
      expect(await whyWaiting(stage)).toContain('--force-new-cluster')
    }))

  it('accepts no grant while it knows a cluster', () =>
    staged(async (stage) => {
      stage.writeIdentity(REFUSED)
      await find(stage)
      const { ticket } = await askInit(stage)
      expect(await askInit(stage, { ...NO_GRANT, ticket })).toMatchObject({
        ...{ isGranted: false, plan: '' },
        knows: expect.stringContaining('was a member'),
      })
    }))

  it('reports no grant for a ticket that is not its own', () =>
    staged(async (stage) => {
      await find(stage)
      expect(await askInit(stage)).toMatchObject({ isGranted: false, knows: '' })
    }))

  it("reports etcd's data to init, and goes on waiting", () =>
    staged(async (stage) => {
      stage.write('member/snap/db')
      expect(await granted(stage)).toBe('waits')
      expect(await askInit(stage)).toMatchObject({
        plan: '',
        failure: expect.stringMatching('etcd'),
      })
    }))

  it('moves an interrupted first start aside before it restores a backup', () =>
    staged(async (stage) => {
      stage.writeIdentity(UNFORMED)
      await peers(stage, () => ({ plan: bootstrapPlanOf(true, stage.cluster.id) }))
      await find(stage, LISTENED_MS)
      const { ticket } = await askInit(stage)
      const missing = { restores: true, restoreFrom: '/dev/null/backup' }
      await askInit(stage, { ...NO_GRANT, ticket, ...missing })
      // The restore fails on the real disk, so simulated time sets no limit.
      while ((await askInit(stage)).plan !== '') await stage.cluster.sleep(500)
      expect((await askInit(stage)).failure).toContain('is not writable')
      expect(stage.files).toEqual(['former-u1/node.json'])
    }))

  it('ends if its disk fails after a grant', () =>
    staged(async (stage) => {
      stage.writeIdentity({ ...UNFORMED, clusterId: 'other' })
      stage.disk.rename = () => Promise.reject(new Error('EIO'))
      expect(await granted(stage)).toMatchObject({ exitCode: DISK_FAILED })
    }))
})

describe('a grant', { tags: ['slow'] }, () => {
  const restoring = (permit: BootstrapPermit, more: Partial<BootstrapGrant> = {}) =>
    permit.grant({ ...NO_GRANT, ticket: permit.state().ticket, restores: true, ...more })

  it.each([
    [{}, BACKUP.restore],
    [{ bumpRevision: 9 }, { path: '/backup', bumpRevision: 9 }],
    [{ bumpRevision: 0 }, { path: '/backup', bumpRevision: 0 }],
    [{ restoreFrom: '/other' }, { path: '/other', bumpRevision: undefined }],
  ])("with %o overrides the node's own backup only as far as it says", (grant, restore) =>
    staged(async (stage) => {
      const permit = new BootstrapPermit(stage.joining(BACKUP))
      restoring(permit, grant)
      expect(permit.current()).toMatchObject({ restore })
      expect(restoring(permit, { ...grant, bumpRevision: 1 })).toBe(false)
      expect(restoring(permit, { bumpRevision: restore.bumpRevision, restoreFrom: '/third' })).toBe(
        false,
      )
    }),
  )

  it('does not end while the node acts on it', () =>
    staged(async (stage) => {
      const permit = new BootstrapPermit(stage.joining(BACKUP))
      restoring(permit)
      permit.use()
      await stage.cluster.sleep(2 * GRANT_MS)
      expect(permit.current()).toMatchObject(BACKUP)
    }))
})

describe('init', { tags: ['slow'] }, () => {
  /** Serves waiting nodes. Returns the names of those that have been sent a grant, in order. */
  async function waiting(
    stage: Stage,
    names: string[],
    answer: (name: string, isGrant: boolean) => Partial<InitState> = () => ({}),
  ) {
    const sent: string[] = []
    for (const name of names) {
      const ticket = Buffer.from(name)
      const state = (grant: BootstrapGrant) => {
        const isGranted = grant.ticket.length > 0
        if (isGranted) sent.push(name)
        return { ...EMPTY_INIT_STATE, ticket, isGranted, ...answer(name, isGranted) }
      }
      await stage.serve(name, initRoute(stage.joining(), name, state))
    }
    return sent
  }
  const ALL = ['n1', 'n2', 'n3']
  const run = (stage: Stage, more = {}) => {
    const given = { endpoints: [at('n2')], restoreFrom: '', timeoutMs: 0 }
    return stage.within(10_000, init({ ...stage.access, ...given, ...more }))
  }

  it('grants in the order of the names, whichever node it was given', () =>
    staged(async (stage) => {
      const sent = await waiting(stage, ALL)
      expect(await run(stage)).toMatchObject({ kind: 'Indeterminate', mayHaveEffect: true })
      expect(sent).toEqual(ALL)
    }))

  it('grants to no other node if the first one refuses, and has then changed nothing', () =>
    staged(async (stage) => {
      const sent = await waiting(stage, ALL, () => ({ isGranted: false }))
      expect(await run(stage)).toMatchObject({ kind: 'Unavailable', mayHaveEffect: false })
      expect(sent).toEqual(['n1'])
    }))

  it('grants to no other node if the answer of the first one is lost, and may have had an effect', () =>
    staged(async (stage) => {
      const sent = await waiting(stage, ALL, (_, isGrant) => {
        if (isGrant) throw new RpcError(Code.UNAVAILABLE, 'lost')
        return {}
      })
      expect(await run(stage)).toMatchObject({ kind: 'Indeterminate', mayHaveEffect: true })
      expect(sent).toEqual(['n1'])
    }))

  it('grants nothing while one node responds at the address of another', () =>
    staged(async (stage) => {
      const sent = await waiting(stage, ALL)
      stage.cluster.network.hosts.set('n3', 'n1')
      expect(String(await run(stage))).toContain('n1 responds at the address of n3')
      expect(sent).toEqual([])
    }))

  it('grants nothing while a given address is silent, also one that no node lists', () =>
    staged(async (stage) => {
      const sent = await waiting(stage, ALL)
      expect(String(await run(stage, { endpoints: [at('n2'), at('n4')] }))).toContain('n4:2380')
      expect(sent).toEqual([])
    }))

  it('reports a lasting reason to wait once', () =>
    staged(async (stage) => {
      await waiting(stage, ['n1', 'n2'])
      const reasons: string[] = []
      const onWaiting = (why: string) => reasons.push(why)
      expect(await run(stage, { timeoutMs: 4_000, onWaiting })).toMatchObject({
        kind: 'Unavailable',
      })
      expect(reasons).toEqual([expect.stringContaining('n3 at n3:2380')])
    }))

  it('ends at once at a node without --auto-join', () =>
    staged(async (stage) => {
      await stage.serve('n2')
      expect(await run(stage, { timeoutMs: 60_000 })).toMatchObject({ kind: 'Refused' })
    }))

  const MEMBER = 'URI:quorate:member/simulated/n1'
  const CLIENT = 'URI:quorate:client/simulated/n1'
  const OTHER = Buffer.alloc(32)

  it.each([
    ['the node has another secret', OTHER, MEMBER, false],
    ["it shows a client's certificate", undefined, CLIENT, false],
    ['the node cannot prove the secret', null, MEMBER, true],
  ])('is not permitted if %s', (_, own, certificate, isHeard) =>
    staged(async (stage) => {
      const secret = own === undefined ? stage.access.secret : own
      let wasAsked = false
      const route = initRoute(stage.joining({ peerAuth: { secret, mode: null } }), 'n2', () => {
        wasAsked = true
        return { ...EMPTY_INIT_STATE, knows: 'it is a member' }
      })
      await stage.serve('n2', calledWith(certificate, route))
      expect(await run(stage)).toMatchObject({ kind: 'NotPermitted' })
      expect(wasAsked).toBe(isHeard)
    }),
  )
})
