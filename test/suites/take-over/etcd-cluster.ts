/** A cluster of the `etcd` on the PATH, and what its clients can see. `bin/etcd` can run in its place. */
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../../src/base/assert.js'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import type { LocalNode } from '../../../src/cli/local/node.js'
import { lastLines, WAIT_MS_MAX } from '../../../src/cli/local/process.js'

export const b64 = (text: string): string => Buffer.from(text).toString('base64')
const ALL_KEYS = { key: b64('\0'), range_end: b64('\0') }
const TRANSIENT =
  /timed out|leader|deadline|no answer|auth token|revision (of|in) |not capable|unhealthy|connection/

export interface Member {
  readonly node: LocalNode
  peerUrl: string
  isLearner: boolean
  /** The `--initial-` flags of its first start, which nobody updates. */
  initial: readonly string[]
}

interface Answer {
  /** Of an error. */
  readonly message?: string
  readonly header?: { readonly revision: string }
  readonly token?: string
  readonly members?: { ID: string; name?: string; peerURLs: string[]; isLearner?: boolean }[]
  readonly kvs?: unknown[]
  readonly leases?: { ID: string }[]
  readonly grantedTTL?: string
  readonly keys?: string[]
  readonly users?: string[]
  readonly roles?: string[]
  readonly perm?: unknown[]
}

export class EtcdCluster {
  /** Those that have started and were not removed. */
  members: Member[] = []
  /** The passwords with which a login is tried. */
  readonly passwords: readonly string[] = ['first', 'second']
  readonly root: string
  readonly #unused: LocalNode[]
  readonly #flags: readonly string[]
  readonly #tokens = new Map<string, string | undefined>()

  constructor(seats: LocalCluster, flags: readonly string[]) {
    this.root = seats.root
    this.#unused = [...seats.nodes]
    this.#flags = flags
  }

  get voters(): Member[] {
    return this.members.filter(({ isLearner }) => !isLearner)
  }

  get serving(): Member {
    return present(this.voters.find(({ node }) => node.alive))
  }

  /** Its name, addresses and directory have not been used yet. */
  newMember(isLearner = false): Member {
    const node = present(this.#unused.shift())
    return { node, peerUrl: node.peerUrl, isLearner, initial: [] }
  }

  start({ node, peerUrl, initial }: Member, more: readonly string[] = [], program = 'etcd'): void {
    node.start({
      program,
      flags: [...this.#flags, `--listen-peer-urls=${peerUrl}`, ...initial, ...more],
    })
  }

  /** Resolves once each has published its name. */
  async run(members: readonly Member[], more: readonly string[] = []): Promise<void> {
    for (const member of members) this.start(member, more)
    await Promise.all(members.map(({ node }) => node.process.logs('published')))
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await Promise.all(this.members.map(({ node }) => node.stop(signal)))
    this.#tokens.clear()
  }

  /** Repeats the request until the cluster accepts or rejects it. The user '' does not log in. */
  async call(path: string, body: object = {}, user = 'root'): Promise<Answer> {
    for (const end = performance.now() + WAIT_MS_MAX; ; await sleep(50)) {
      const token =
        user === '' ? undefined : (this.#tokens.get(user) ?? (await this.#logIn(user))?.token)
      this.#tokens.set(user, token)
      const answer = await this.#post(path, body, { token, to: this.serving })
      if (!TRANSIENT.test(answer.message ?? '')) return answer
      this.#tokens.clear()
      if (performance.now() > end)
        throw new Error(`${path}: ${answer.message}\n${lastLines(this.serving.node.log, 5)}`)
    }
  }

  /** Sends it once, as root. */
  once(path: string, body: object, to: Member): Promise<Answer> {
    return this.#post(path, body, { token: this.#tokens.get('root'), to })
  }

  /** Throws if it is rejected. */
  async must(path: string, body: object = {}): Promise<Answer> {
    const answer = await this.call(path, body)
    if (answer.message !== undefined) throw new Error(`${path}: ${answer.message}`)
    return answer
  }

  async revision(): Promise<number> {
    return Number((await this.must('kv/range', { key: b64('none') })).header?.revision)
  }

  async listed(): Promise<NonNullable<Answer['members']>> {
    // etcd 3.4 answers from its own state, which a read brings up to date.
    await this.revision()
    return (await this.must('cluster/member/list')).members ?? []
  }

  /** All that a take-over has to keep. */
  async facts(): Promise<Record<string, unknown>> {
    const revision = await this.revision()
    const facts: Record<string, unknown> = { revision }
    for (const { name, peerURLs, isLearner } of await this.listed())
      facts[`member ${peerURLs}`] = { name, isLearner }
    for (let at = revision; at > 0; at--) {
      const { kvs, message } = await this.call('kv/range', { ...ALL_KEYS, revision: at })
      facts[`keys at ${at}`] = message ?? kvs
      if (message !== undefined) break
    }
    for (const { ID } of (await this.must('lease/leases')).leases ?? []) {
      const { grantedTTL, keys } = await this.must('lease/timetolive', { ID, keys: true })
      facts[`lease ${ID}`] = { grantedTTL, keys: keys?.sort() }
    }
    for (const role of (await this.must('auth/role/list')).roles ?? [])
      facts[`role ${role}`] = (await this.must('auth/role/get', { role })).perm ?? []
    for (const name of (await this.must('auth/user/list')).users ?? []) {
      const { roles } = await this.must('auth/user/get', { name })
      const { message } = await this.call('kv/range', { key: b64('a0') }, name)
      facts[`user ${name}`] = { roles, password: (await this.#logIn(name))?.password, message }
    }
    return { ...facts, withoutUser: (await this.call('kv/range', ALL_KEYS, '')).message }
  }

  async #logIn(name: string): Promise<{ token: string; password: string } | null> {
    for (const password of this.passwords) {
      const { token, message } = await this.call('auth/authenticate', { name, password }, '')
      if (token !== undefined) return { token, password }
      if (message?.includes('not enabled')) break
    }
    return null
  }

  async #post(
    path: string,
    body: object,
    { token, to }: { token: string | undefined; to: Member },
  ): Promise<Answer> {
    const url = `${to.node.clientUrl}/v3/${path}`
    const headers = token === undefined ? {} : { authorization: token }
    try {
      const signal = AbortSignal.timeout(15_000)
      const response = await fetch(url, {
        method: 'POST',
        body: JSON.stringify(body),
        headers,
        signal,
      })
      return JSON.parse(await response.text())
    } catch (error) {
      return { message: `no answer: ${error}` }
    }
  }
}
