/** Deploys new versions of a custom state machine while the membership changes. */
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import type { MachineIdentity } from '../../machine/state-machine.js'
import { IDENTITY_FILE } from '../../node/directory/files.js'
import { DATA_REFUSED } from '../../replica/errors.js'
import { check } from '../../sim/checkers/violation.js'
import { JournalClients } from './clients/journal.js'
import { type Cluster, DATA_DIR } from './cluster.js'
import { stopAndRestart } from './faults.js'
import { Journal } from './journal.js'
import type { Member } from './member.js'
import { DEPLOY } from './plan.js'

const NAME = 'journal'
/** Long enough for a member to connect, and for its peers to raise the version. */
const TRIAL_MS = 1_500

export class DeployWorkload {
  readonly #cluster: Cluster
  readonly #clients: JournalClients
  /** The state machine version with which members start, unless they are in `#otherCode`. */
  #version: number
  readonly #otherCode = new Map<Member, MachineIdentity>()
  readonly #struck: Map<string, number>

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    this.#clients = new JournalClients(cluster)
    this.#version = cluster.one(1, 1, 2)
    cluster.newMachine = (member) =>
      new Journal(
        this.#otherCode.get(member) ?? { name: NAME, version: this.#version },
        this.#clients,
      )
  }

  async work(): Promise<void> {
    await Promise.all([...['c1', 'c2', 'c3'].map((one) => this.#clients.work(one)), this.#deploy()])
  }

  /** Checks that all members reach the last version and agree, and that other code is rejected. */
  async judge(): Promise<void> {
    const cluster = this.#cluster
    const client = await cluster.loadedQuorate('judge')
    await cluster.until('the last version runs', () => this.#clients.write(client, this.#version))
    for (const member of cluster.members)
      await cluster.until(`${member.label} has the whole journal`, () =>
        this.#clients.isComplete(member.node?.replica.stateHash()),
      )
    const member = cluster.one(...cluster.members)
    const isOlder = this.#version > 1 && cluster.world.chance(0.5)
    const version = this.#version - Number(isOlder)
    await this.#requireRefusal(member, { name: isOlder ? NAME : 'other', version })
  }

  async #deploy(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(2_000)) {
      this.#struck.set(DEPLOY, (this.#struck.get(DEPLOY) ?? 0) + 1)
      if (cluster.members.length > 2 && cluster.world.chance(0.4)) await this.#tryOnOne()
      else this.#version += cluster.one(1, 1, 2)
      cluster.world.tell(() => `deploy: version ${this.#version}`)
      const isOther = ({ node }: Member) => node?.replica.machine.identity.version !== this.#version
      await cluster.until(`all members have version ${this.#version}`, async () => {
        const next = cluster.members.find(isOther)
        if (next !== undefined) await this.#restart(next)
        return next === undefined
      })
    }
  }

  /** Deploys the next version on one member only, which must then be able to roll back. */
  async #tryOnOne(): Promise<void> {
    const cluster = this.#cluster
    const member = cluster.one(...cluster.members)
    this.#otherCode.set(member, { name: NAME, version: this.#version + 1 })
    await this.#restart(member)
    await cluster.sleep(TRIAL_MS)
    this.#otherCode.delete(member)
    cluster.mark('deploy-undone')
  }

  async #restart(member: Member): Promise<void> {
    const cluster = this.#cluster
    if (!member.isSupervised || member.node === null || member.isStopping) return
    const end = cluster.one(
      () => member.stop(),
      () => member.kill('process'),
    )
    stopAndRestart({ cluster, member, ms: cluster.world.int(0, 300) }, end)
    await cluster.sleep(cluster.world.int(100, 800))
  }

  /**
   * Checks that a member with the wrong state machine is rejected: by its data directory, or by its
   * peers if the directory records no machine.
   */
  async #requireRefusal(member: Member, code: MachineIdentity): Promise<void> {
    const cluster = this.#cluster
    const { files } = member.disk
    const file = `${DATA_DIR}/${IDENTITY_FILE}`
    const recorded = () => JSON.parse(utf8Decode(files.content(file) ?? utf8Encode('{}')))
    await cluster.until(
      'the version is recorded',
      () => recorded().machine?.version === this.#version,
    )
    member.isSupervised = false
    member.mayEnd = true
    member.kill('process')
    this.#otherCode.set(member, code)
    const runs = () => `${member.label} runs ${JSON.stringify(code)}`
    member.start()
    await cluster.until('its start ends', () => member.process === null || member.node !== null)
    check(member.error?.exitCode === DATA_REFUSED, 'own-machine', runs)
    files.overwrite(file, utf8Encode(JSON.stringify({ ...recorded(), machine: undefined })))
    member.start()
    await cluster.sleep(TRIAL_MS)
    const { node } = member
    check(
      !node?.members.list.some(({ id }) => node.communicator.connected(id)),
      'own-machine',
      runs,
    )
    cluster.mark('other-code-refused')
  }
}
