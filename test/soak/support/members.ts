/** A cluster whose members are restarted and replaced while clients use it. */
import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { chance, nextInt, pick, type RandomState } from '../../../src/base/random.js'
import { EtcdClient } from '../../../src/client/etcd/client.js'
import { Client, type StatusResponse } from '../../../src/client/index.js'
import { NodeProcess } from '../../chaos/support/node-process.js'
import { judgeEndings, judgeLog } from '../../chaos/support/verdict.js'
import { freePorts } from '../../support/ports.js'

const MEMBERS = 3
/** How long a member may take until it follows a leader, also on a busy machine. */
const HEALTHY_MS_MAX = 120_000
const DOWN_MS = { min: 500, max: 8_000 } as const
/** Small, so that snapshots are taken all the time. */
const SNAPSHOT_ENTRIES = 2_000

interface Place {
  readonly clientPort: number
  readonly peerPort: number
}

export class Members {
  readonly root: string
  /** Of all places for members, of which one is always free. */
  readonly endpoints: readonly string[]
  nodes: NodeProcess[] = []
  readonly #left: NodeProcess[] = []
  readonly #places: readonly Place[]
  readonly #admin: Client
  readonly #etcd: EtcdClient
  #names = 0

  private constructor(root: string, places: readonly Place[]) {
    this.root = root
    this.#places = places
    this.endpoints = places.map(({ clientPort }) => `127.0.0.1:${clientPort}`)
    this.#admin = new Client({ endpoints: this.endpoints })
    this.#etcd = new EtcdClient({ endpoints: this.endpoints })
  }

  static async start(root: string): Promise<Members> {
    const ports = await freePorts(2 * (MEMBERS + 1))
    const places = Array.from({ length: MEMBERS + 1 }, (_, i) => ({
      clientPort: ports[2 * i] ?? 0,
      peerPort: ports[2 * i + 1] ?? 0,
    }))
    const members = new Members(root, places)
    const first = places.slice(0, MEMBERS)
    const initial = first.map(({ peerPort }, i) => `n${i + 1}=http://127.0.0.1:${peerPort}`).join()
    for (const place of first) members.#add(place, ['--initial-cluster', initial]).start()
    await members.healthy()
    return members
  }

  /** The member that runs from the beginning to the end. A restart would hide what it leaks. */
  get lasting(): NodeProcess {
    const [first] = this.nodes
    if (first === undefined) throw new Error('there is no member')
    return first
  }

  /** Stops a random member, or kills it, and starts it again some seconds later. */
  async restart(random: RandomState): Promise<string> {
    const node = await this.#pickOther(random)
    const signal = chance(random, 0.5) ? 'SIGTERM' : 'SIGKILL'
    await node.end(signal)
    await sleep(nextInt(random, DOWN_MS.min, DOWN_MS.max))
    node.start()
    await this.healthy()
    return `${node.name} restarted after ${signal}`
  }

  /** Adds a member and removes another. */
  async replace(random: RandomState): Promise<string> {
    const old = await this.#pickOther(random)
    const used = this.nodes.map(({ place }) => place.clientPort)
    const free = this.#places.find(({ clientPort }) => !used.includes(clientPort))
    if (free === undefined) throw new Error('no place is free')
    const url = `http://127.0.0.1:${free.peerPort}`
    await this.#change(`the addition of ${url}`, async () => {
      const { members } = await this.#etcd.memberList()
      if (members.some(({ peerURLs }) => peerURLs.includes(url))) return
      await this.#etcd.memberAdd({ peerURLs: [url], isLearner: false })
    })
    const initial = [
      ...this.nodes.map(({ name, place }) => `${name}=http://127.0.0.1:${place.peerPort}`),
      `n${this.#names + 1}=${url}`,
    ]
    const flags = ['--initial-cluster', initial.join(), '--initial-cluster-state', 'existing']
    const added = this.#add(free, flags)
    added.start()
    await this.healthy()
    old.mayExit(0, 2, 8)
    await this.#change(`the removal of ${old.name}`, async () => {
      const { members } = await this.#etcd.memberList()
      const member = members.find(({ name }) => name === old.name)
      if (member !== undefined) await this.#etcd.memberRemove(member.ID)
    })
    await old.exited()
    await old.closeLog()
    this.nodes = this.nodes.filter((node) => node !== old)
    this.#left.push(old)
    await rm(old.place.dataDir, { recursive: true })
    await this.healthy()
    return `${added.name} took the place of ${old.name}`
  }

  /** Waits until every member follows one leader. */
  async healthy(): Promise<void> {
    await this.#until('every member following one leader', async () => {
      const all = await this.#statuses()
      const leader = all.find((status) => status?.role === 'leader')?.name
      return leader !== undefined && all.every((status) => status?.leader === leader)
    })
  }

  /** Waits until every member has the same state. */
  async converged(): Promise<void> {
    await this.#until('equal states', async () => {
      const all = await this.#statuses()
      const states = all.map((status) => `${status?.appliedIndex} ${status?.stateHash}`)
      return !all.includes(null) && new Set(states).size === 1
    })
  }

  /** Returns what is wrong with the logs of the members and with how they ended. */
  problems(): string[] {
    const all = [...this.nodes, ...this.#left]
    return [
      ...judgeEndings(all.flatMap(({ endings }) => endings)),
      ...all.flatMap(({ name, place }) => judgeLog(name, readFileSync(place.logFile, 'utf8'))),
    ]
  }

  async close(): Promise<void> {
    this.#admin.close()
    this.#etcd.close()
    await Promise.all(this.nodes.map((node) => node.end('SIGKILL')))
    await Promise.all(this.nodes.map((node) => node.closeLog()))
  }

  /** Picks any member but the lasting one, which would lead for good if it never handed over. */
  async #pickOther(random: RandomState): Promise<NodeProcess> {
    const node = pick(random, this.nodes.slice(1))
    if (chance(random, 0.5)) {
      const { members } = await this.#etcd.memberList()
      const id = members.find(({ name }) => name === node.name)?.ID ?? ''
      // Fails if the lasting member does not lead.
      await this.#etcd.moveLeader(this.lasting.endpoint, id).catch(() => {})
    }
    return node
  }

  #add({ clientPort, peerPort }: Place, flags: readonly string[]): NodeProcess {
    const name = `n${++this.#names}`
    const node = new NodeProcess({
      name,
      clientPort,
      peerPort,
      dataDir: join(this.root, name),
      logFile: join(this.root, 'logs', `${name}.log`),
      flags: [...flags, '--snapshot-count', String(SNAPSHOT_ENTRIES)],
    })
    this.nodes = [...this.nodes, node]
    return node
  }

  #statuses(): Promise<(StatusResponse | null)[]> {
    return Promise.all(
      this.nodes.map((node) => this.#admin.status(node.endpoint).catch(() => null)),
    )
  }

  /** Repeats a change of the members, which may be refused while one is not connected. */
  async #change(what: string, change: () => Promise<void>): Promise<void> {
    let reason = ''
    await this.#until(what, async () => {
      try {
        await change()
        return true
      } catch (error) {
        reason = String(error)
        return false
      }
    }).catch((error: unknown) => {
      throw new Error(`${String(error)}: ${reason}`)
    })
  }

  async #until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const end = performance.now() + HEALTHY_MS_MAX
    while (!(await holds())) {
      if (performance.now() > end) throw new Error(`waited ${HEALTHY_MS_MAX / 1_000} s for ${what}`)
      await sleep(100)
    }
  }
}
