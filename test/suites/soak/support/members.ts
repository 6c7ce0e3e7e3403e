/** A cluster whose members are restarted and replaced while clients use it. */
import { setTimeout as sleep } from 'node:timers/promises'
import { chance, nextInt, pick, type RandomState } from '../../../../src/base/random.js'
import { LocalCluster } from '../../../../src/cli/local/cluster.js'
import type { LocalNode } from '../../../../src/cli/local/node.js'
import { EtcdClient } from '../../../../src/client/etcd/client.js'

const MEMBERS = 3
const DOWN_MS = { min: 500, max: 8_000 } as const
/** Small, so that snapshots are taken all the time. */
const SNAPSHOT_ENTRIES = 2_000

export class Members {
  readonly cluster: LocalCluster
  /** Of all places for members, of which one is always free. */
  readonly endpoints: readonly string[]
  readonly #etcd: EtcdClient
  #names = MEMBERS

  private constructor(cluster: LocalCluster) {
    this.cluster = cluster
    // The first added member gets these ports, and each later one those of a removed member.
    cluster.add('spare')
    this.endpoints = cluster.endpoints
    cluster.remove('spare')
    this.#etcd = new EtcdClient({ endpoints: this.endpoints })
  }

  static async start(root: string): Promise<Members> {
    const flags = ['--snapshot-count', String(SNAPSHOT_ENTRIES)]
    return new Members(await LocalCluster.start({ root, nodes: MEMBERS, flags }))
  }

  /** The member that runs from the beginning to the end. A restart would hide what it leaks. */
  get lasting(): LocalNode {
    const [first] = this.cluster.nodes
    if (first === undefined) throw new Error('there is no member')
    return first
  }

  /** Stops a random member, or kills it, and starts it again some seconds later. */
  async restart(random: RandomState): Promise<string> {
    const node = await this.#pickOther(random)
    const signal = chance(random, 0.5) ? 'SIGTERM' : 'SIGKILL'
    await node.stop(signal)
    await sleep(nextInt(random, DOWN_MS.min, DOWN_MS.max))
    node.start()
    await this.cluster.healthy()
    return `${node.name} restarted after ${signal}`
  }

  /** Adds a member and removes another. */
  async replace(random: RandomState): Promise<string> {
    const old = await this.#pickOther(random)
    const added = this.cluster.add(`n${++this.#names}`, ['--initial-cluster-state', 'existing'])
    const url = added.peerUrl
    await this.#change(`the addition of ${url}`, async () => {
      const { members } = await this.#etcd.memberList()
      if (members.some(({ peerURLs }) => peerURLs.includes(url))) return
      await this.#etcd.memberAdd({ peerURLs: [url], isLearner: false })
    })
    added.start()
    await this.cluster.healthy()
    old.process.mayExit(0, 2, 8)
    await this.#change(`the removal of ${old.name}`, async () => {
      const { members } = await this.#etcd.memberList()
      const member = members.find(({ name }) => name === old.name)
      if (member !== undefined) await this.#etcd.memberRemove(member.ID)
    })
    await old.process.exited()
    this.cluster.remove(old.name)
    await this.cluster.healthy()
    return `${added.name} took the place of ${old.name}`
  }

  async close(): Promise<void> {
    this.#etcd.close()
    await this.cluster.close()
  }

  /** Picks any member but the lasting one, which would lead for good if it never handed over. */
  async #pickOther(random: RandomState): Promise<LocalNode> {
    const node = pick(random, this.cluster.nodes.slice(1))
    if (chance(random, 0.5)) {
      const { members } = await this.#etcd.memberList()
      const id = members.find(({ name }) => name === node.name)?.ID ?? ''
      // Fails if the lasting member does not lead.
      await this.#etcd.moveLeader(this.lasting.endpoint, id).catch(() => {})
    }
    return node
  }

  /** Repeats a change of the members, which may be refused while one is not connected. */
  async #change(what: string, change: () => Promise<void>): Promise<void> {
    let reason = ''
    await this.cluster
      .until(what, async () => {
        try {
          await change()
          return true
        } catch (error) {
          reason = String(error)
          return null
        }
      })
      .catch((error: unknown) => {
        throw new Error(`${String(error)}: ${reason}`)
      })
  }
}
