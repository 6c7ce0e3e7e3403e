/** What clients and operators have done to a cluster of etcd. A seed decides what, but not its timing. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { present } from '../../../src/base/assert.js'
import { chance, nextInt, pick, type RandomState, shuffled } from '../../../src/base/random.js'
import { ctl, run } from '../interop/support/programs.js'
import { b64, type EtcdCluster, type Member } from './etcd-cluster.js'

const MEMBERS_MAX = 4
const USERS = ['alice', 'bob']
export const NO_SPACE = { memberID: 1, alarm: 'NOSPACE' } as const

export class Past {
  /** The names of what has happened, in order. */
  readonly events: string[] = []
  /** It was added, and has never run. */
  unstarted: Member | null = null
  readonly #etcd: EtcdCluster
  readonly #random: RandomState
  #leases = 0
  #hasUsers = false

  constructor(etcd: EtcdCluster, random: RandomState) {
    this.#etcd = etcd
    this.#random = random
  }

  async play(): Promise<void> {
    const [etcd, random] = [this.#etcd, this.#random]
    etcd.members = Array.from({ length: nextInt(random, 1, 3) }, () => etcd.newMember())
    for (const one of etcd.members) one.initial = initialFlags(one, etcd.members)
    await etcd.run(etcd.members)
    for (let left = nextInt(random, 4, 8); left > 0; left--) {
      await this.#requests()
      // At a restart etcd 3.4 repeats the requests after the last write, and may then accept one that
      // it had rejected. Its members would differ from each other.
      await etcd.must('kv/put', { key: b64('step') })
      await this.#event(...pick(random, Object.entries(this.#possible())))
    }
    if (chance(random, 0.2)) await this.#event('unstarted', () => this.#addUnstarted())
    if (etcd.voters.length > 2 && chance(random, 0.6))
      await this.#event('stale', () => pick(random, etcd.voters).node.stop('SIGTERM'))
    await this.#requests()
    if (this.#hasUsers && chance(random, 0.6)) await this.dispute()
    if (chance(random, 0.3)) await this.#event('last-alarm', () => this.#alarm(chance(random, 0.5)))
  }

  /** A user writes without the right, which neither etcd 3.4.23 nor 3.5.16 notices. */
  async dispute(): Promise<void> {
    if (!this.#hasUsers) await this.#enableUsers()
    const success = [{ request_txn: { success: [{ request_put: { key: b64('c') } }] } }]
    await this.#event('disputed', () => this.#etcd.call('kv/txn', { success }, 'alice'))
  }

  async #event(name: string, act: () => Promise<unknown>): Promise<void> {
    this.events.push(name)
    await act()
  }

  #possible(): Record<string, () => Promise<unknown>> {
    const { members, voters } = this.#etcd
    const learner = members.find(({ isLearner }) => isLearner)
    const voter = pick(this.#random, voters)
    const any = pick(this.#random, members)
    const mayGrow = members.length < MEMBERS_MAX
    return {
      ...(mayGrow && { add: () => this.#add(false) }),
      ...(mayGrow &&
        !learner && {
          learner: () => this.#add(true),
          promoted: async () => this.#promote(await this.#add(true)),
        }),
      ...(learner && { promote: () => this.#promote(learner) }),
      ...((any.isLearner || voters.length > 1) && { remove: () => this.#remove(any) }),
      ...(!this.#hasUsers && { users: () => this.#enableUsers() }),
      move: () => this.#move(voter),
      // etcd logs this change, and rejects it then.
      'same-url': () => this.#etcd.call('cluster/member/add', { peerURLs: [any.peerUrl] }),
      restore: () => this.#restore(),
      force: () => this.#force(voter),
      alarm: () => this.#alarm(true),
      kill: () => any.node.stop('SIGKILL').then(() => this.#etcd.run([any])),
    }
  }

  /** Many of them are rejected. */
  async #requests(): Promise<void> {
    const [etcd, random] = [this.#etcd, this.#random]
    for (let left = nextInt(random, 4, 14); left > 0; left--) {
      const prefix = pick(random, ['a', 'b'])
      const key = b64(prefix + nextInt(random, 0, 3))
      const ID = nextInt(random, 0, this.#leases)
      const put = { key, value: b64(`${left}`), lease: ID, prev_kv: chance(random, 0.3) }
      const success = [{ request_put: put }]
      const [name, role] = [pick(random, USERS), pick(random, USERS)]
      const user = this.#hasUsers ? pick(random, ['root', ...USERS]) : ''
      const range = { key: b64(prefix), range_end: b64(`${prefix}~`) }
      const perm = { ...range, permType: pick(random, ['READ', 'WRITE', 'READWRITE']) }
      const compare = [{ key, target: 'VERSION', result: 'LESS', version: 2 }]
      const ofUsers = [
        () => etcd.call('auth/role/grant', { name: role, perm }),
        () => etcd.call('auth/role/revoke', { role, ...range }),
        () => etcd.call('auth/user/grant', { user: name, role }, user),
        () => etcd.call('auth/user/changepw', { name, password: pick(random, etcd.passwords) }),
      ]
      await pick(random, [
        () => etcd.call('kv/put', put, user),
        () => etcd.call('kv/put', { key }, user),
        () => etcd.call('kv/deleterange', { key }, user),
        () =>
          etcd.call(
            'kv/txn',
            { compare, success, failure: [{ request_delete_range: range }] },
            user,
          ),
        () => etcd.call('kv/txn', { success: [{ request_txn: { success } }] }, user),
        () => etcd.call('lease/grant', { ID: ++this.#leases, TTL: 3_600 + left }),
        () => etcd.call('lease/revoke', { ID }, user),
        async () =>
          etcd.call('kv/compaction', { revision: Math.max(1, (await etcd.revision()) - left) }),
        ...(this.#hasUsers ? ofUsers : []),
      ])()
    }
  }

  async #enableUsers(): Promise<void> {
    const etcd = this.#etcd
    for (const name of USERS) {
      await etcd.call('auth/role/add', { name })
      const perm = { permType: 'WRITE', key: b64('a'), range_end: b64('a~') }
      await etcd.must('auth/role/grant', { name, perm })
    }
    for (const name of ['root', ...USERS]) {
      await etcd.call('auth/user/add', { name, password: etcd.passwords[0] })
      await etcd.must('auth/user/grant', { user: name, role: name })
    }
    await etcd.must('auth/enable')
    this.#hasUsers = true
  }

  async #alarm(isCleared: boolean): Promise<void> {
    await this.#etcd.must('maintenance/alarm', { action: 'ACTIVATE', ...NO_SPACE })
    await this.#etcd.must('kv/deleterange', { key: b64('step') })
    await this.#requests()
    if (isCleared) await this.#etcd.must('maintenance/alarm', { action: 'DEACTIVATE', ...NO_SPACE })
  }

  async #idOf({ peerUrl }: Member): Promise<string> {
    return present((await this.#etcd.listed()).find(({ peerURLs }) => peerURLs.includes(peerUrl)))
      .ID
  }

  async #add(isLearner: boolean): Promise<Member> {
    const etcd = this.#etcd
    const member = etcd.newMember(isLearner)
    await etcd.call('cluster/member/add', { peerURLs: [member.peerUrl], isLearner })
    etcd.members.push(member)
    member.initial = [...initialFlags(member, etcd.members), '--initial-cluster-state=existing']
    // It ends if it asks a member that has not applied the change yet.
    await etcd.run([member]).catch(() => etcd.run([member]))
    return member
  }

  /** etcd logs and rejects a second learner. */
  async #addUnstarted(): Promise<void> {
    const etcd = this.#etcd
    const isLearner = etcd.voters.length !== 2
    const member = etcd.newMember(isLearner)
    const { message } = await etcd.call('cluster/member/add', {
      peerURLs: [member.peerUrl],
      isLearner,
    })
    if (message === undefined) this.unstarted = member
  }

  async #promote(member: Member): Promise<void> {
    const etcd = this.#etcd
    const ID = await this.#idOf(member)
    // With users only the leader can do it: a follower forwards it without the token.
    for (let tries = 0; member.isLearner; tries++) {
      if (tries === 100) throw new Error(`${member.node.name} is not promoted`)
      await etcd.once(
        'cluster/member/promote',
        { ID },
        present(etcd.voters[tries % etcd.voters.length]),
      )
      member.isLearner = (await etcd.listed()).some((one) => one.ID === ID && one.isLearner)
    }
  }

  async #remove(member: Member): Promise<void> {
    const etcd = this.#etcd
    const ID = await this.#idOf(member)
    etcd.members = etcd.members.filter((one) => one !== member)
    await etcd.call('cluster/member/remove', { ID })
    await member.node.stop('SIGKILL')
  }

  async #move(member: Member): Promise<void> {
    const etcd = this.#etcd
    const ID = await this.#idOf(member)
    member.peerUrl = etcd.newMember().peerUrl
    await etcd.must('cluster/member/update', { ID, peerURLs: [member.peerUrl] })
    await member.node.stop('SIGTERM')
    await etcd.run([member])
  }

  /** The new cluster has some of the old members, and perhaps another. */
  async #restore(): Promise<void> {
    const [etcd, random] = [this.#etcd, this.#random]
    const file = join(etcd.root, 'saved.db')
    const user = this.#hasUsers ? [`--user=root:${etcd.passwords[0]}`] : []
    await ctl(etcd.serving.node, ...user, 'snapshot', 'save', file)
    await etcd.stop('SIGKILL')
    etcd.members = shuffled(random, [...etcd.voters, etcd.newMember()]).slice(
      0,
      nextInt(random, 1, 3),
    )
    for (const member of etcd.members) {
      const { name, dataDir } = member.node
      member.initial = [
        ...initialFlags(member, etcd.members),
        `--initial-cluster-token=restored-${this.events.length}`,
      ]
      rmSync(dataDir, { recursive: true, force: true })
      await run('etcdctl', [
        'snapshot',
        'restore',
        file,
        '--name',
        name,
        '--data-dir',
        dataDir,
        ...member.initial,
      ])
    }
    await etcd.run(etcd.members)
  }

  async #force(member: Member): Promise<void> {
    const etcd = this.#etcd
    // The read makes sure that it has all that the test has done.
    etcd.members = [member, ...etcd.members.filter((one) => one !== member)]
    await etcd.revision()
    await etcd.stop('SIGTERM')
    await etcd.run([member], ['--force-new-cluster'])
    // etcd does not remove a learner that is in its snapshot.
    const urls = (await etcd.listed()).flatMap(({ peerURLs }) => peerURLs)
    etcd.members = etcd.members.filter(({ peerUrl }) => urls.includes(peerUrl))
    for (const left of etcd.members.slice(1)) await this.#remove(left)
  }
}

function initialFlags({ peerUrl }: Member, all: readonly Member[]): string[] {
  const cluster = all.map((one) => `${one.node.name}=${one.peerUrl}`).join()
  return [`--initial-cluster=${cluster}`, `--initial-advertise-peer-urls=${peerUrl}`]
}
