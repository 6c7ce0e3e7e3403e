// A Quorate cluster in a namespace, as its clients see it: through its Service, and under the names of its pods.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { EtcdClient } from '../../../dist/client/index.js'
import { answerTo } from '../kubernetes/http.mjs'
import { until } from '../kubernetes/until.mjs'
import { CHART, podsOf } from './namespace.mjs'

/** Written first. A pod that answers without it belongs to an empty cluster. */
const MARK = 'mark'
const PODS_MAX = 5
const WRITE_PAUSE_MS = 50
const READ_PAUSE_MS = 250
const WAITING_MS = 15_000
const WRITES_PER_STEP = 10

export class Cluster {
  /** The keys whose writes were acknowledged, in order. */
  acknowledged = []
  #namespace
  #options
  #attempts = 0

  /** `options` are those of its clients. */
  constructor(namespace, name = 'quorate', options = {}) {
    this.name = name
    this.#namespace = namespace
    this.#options = options
  }

  async install(count, flags = '') {
    const values = `--values values.yaml --set replicas=${count} ${flags}`
    await this.#namespace.sh(`helm install ${this.name} ${CHART} ${values}`)
    await this.assertCannotBootstrap()
    return this.settled(count)
  }

  async assertCannotBootstrap() {
    await assert.rejects(this.#namespace.get(`configmaps/${this.name}-setup`), { status: 404 })
  }

  /** Runs the `quorate init` of the notes that helm has printed. */
  async initAsIn(notes) {
    const [command] = /kubectl exec .* quorate init/.exec(notes)
    await until('the first pod runs', () => this.#namespace.pod(`${this.name}-0`).enter)
    await this.#namespace.sh(command)
  }

  /** One of `count` pods loses its volume. It has to come back as a new member, and the others have to stay. */
  async replace(pod, count) {
    const { [pod]: lost, ...before } = await this.settled(count)
    await this.#namespace.loseVolumes(pod)
    const { [pod]: added, ...after } = await this.settled(count)
    assert.notEqual(added, lost, `${pod} votes as the member that was lost`)
    assert.deepEqual(after, before)
    await this.moreWrites()
  }

  upgrade(flags) {
    return this.#namespace.sh(`helm upgrade ${this.name} ${CHART} --reuse-values ${flags}`)
  }

  /** Calls `work` with a client of one pod, or else of the Service. */
  async withClient(work, pod) {
    const client = new EtcdClient({ endpoints: [`${this.#hostOf(pod)}:2379`], ...this.#options })
    try {
      return await work(client)
    } finally {
      client.close()
    }
  }

  async members(pod) {
    const { members } = await this.withClient(
      (client) => client.memberList({ linearizable: true }),
      pod,
    )
    return members.sort((a, b) => a.name.localeCompare(b.name))
  }

  async leader() {
    const members = await this.members()
    const { leader } = await this.withClient((client) => client.status(client.endpoints[0]))
    return members.find(({ ID }) => ID === leader).name
  }

  /** Waits until `count` pods are ready and are the voters. Each must have every write. Returns their ids by name. */
  async settled(count) {
    const pods = podsOf(this.name, count)
    await this.#namespace.rolledOut(this.name, count)
    const members = await until(`the voters are ${pods}`, async () => {
      const found = await this.members()
      assert.deepEqual(
        found.map(({ name, isLearner }) => (isLearner ? `learner ${name}` : name)),
        pods,
      )
      return found
    })
    for (const pod of pods) await this.checkWrites(pod)
    this.#namespace.note(`${count} members have all of ${this.acknowledged.length} writes`)
    return Object.fromEntries(members.map(({ name, ID }) => [name, ID]))
  }

  /** Waits until the writer has made progress. */
  async moreWrites() {
    const wanted = this.acknowledged.length + WRITES_PER_STEP
    await until('writes are acknowledged', () => this.acknowledged.length >= wanted)
  }

  /** A client writes during `work` and after it. No acknowledged write may be lost, and no pod may answer empty. */
  async whileWriting(work) {
    await until('the first write', () => this.withClient((client) => client.put(MARK, 'here')))
    // After a linearizable read, a member has the mark.
    for (const { name } of await this.members()) await this.checkWrites(name)
    const betweenWrites = async () => {
      await this.moreWrites()
      await this.neverEmpty(work)
      await this.moreWrites()
    }
    await this.withClient((client) =>
      repeatDuring([() => this.#write(client)], WRITE_PAUSE_MS, betweenWrites),
    )
    await this.checkWrites()
  }

  /** These pods run, but stay unready and take no write for many election timeouts. */
  async assertWaiting(pods) {
    const waits = async (pod) => {
      const probe = (path) => answerTo({ host: this.#hostOf(pod), port: 2381, path })
      await until(`${pod} is alive`, async () => (await probe('/livez')).status === 200)
      const write = (client) => client.put('refused', 'write', { timeoutMs: WAITING_MS })
      await Promise.all([
        assert.rejects(this.withClient(write, pod), `${pod} has taken a write`),
        sleep(WAITING_MS),
      ])
      const { status, text } = await probe('/readyz')
      this.#namespace.note(`${pod}: ${text}`)
      assert.equal(status, 503, `${pod} is ready`)
    }
    await Promise.all(pods.map(waits))
  }

  /** Asks each pod during `work`, ready or not, with reads that need no leader. */
  async neverEmpty(work) {
    const empty = new Set()
    const ask = (pod) => async () => {
      if (this.#namespace.pod(pod) === undefined) return
      const found = await this.withClient(
        (client) => client.get(MARK, { serializable: true, timeoutMs: 1000 }),
        pod,
      )
      if (found !== null) return
      this.#namespace.note(`${pod} has answered without the data`)
      empty.add(pod)
    }
    await repeatDuring(podsOf(this.name, PODS_MAX).map(ask), READ_PAUSE_MS, work)
    assert.deepEqual([...empty], [], `${[...empty]} answered without the data`)
  }

  /** The writer's keys and values. */
  async stored(pod, options) {
    const { kvs } = await this.withClient(
      (client) => client.range('w/', { prefix: true, ...options }),
      pod,
    )
    return new Map(kvs.map(({ key, value }) => [String(key), String(value)]))
  }

  async checkWrites(pod) {
    const where = pod ?? 'the Service'
    const expected = [...this.acknowledged]
    const stored = await until(`${where} answers`, () => this.stored(pod))
    const lost = expected.filter((key) => stored.get(key) !== key)
    assert.equal(
      lost.length,
      0,
      `${where} lacks ${lost.length} of ${expected.length} writes, such as ${lost[0]}`,
    )
  }

  async #write(client) {
    const key = `w/${this.name}/${this.#attempts++}`
    await client.put(key, key).catch((error) => {
      this.#namespace.note(`a write has failed: ${error.kind}: ${error.message}`)
      throw error
    })
    this.acknowledged.push(key)
  }

  #hostOf(pod) {
    return `${pod === undefined ? this.name : `${pod}.${this.name}-peers`}.${this.#namespace.name}.svc`
  }
}

/** Repeats each request until `work` has ended. Requests may fail, as pods come and go. */
export async function repeatDuring(requests, pauseMs, work) {
  let hasEnded = false
  const loops = requests.map(async (request) => {
    while (!hasEnded) {
      await request().catch(() => {})
      await sleep(pauseMs)
    }
  })
  try {
    await work()
  } finally {
    hasEnded = true
    await Promise.all(loops)
  }
}
