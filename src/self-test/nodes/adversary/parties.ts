/**
 * The owners of the correct replicas, who sign administrative changes. The adversary sees each change
 * before it is submitted. It must neither block one, nor get any other change executed.
 */
import { present } from '../../../base/assert.js'
import { EMPTY } from '../../../base/bytes.js'
import { Client } from '../../../client/client.js'
import {
  type AdminChange,
  adminChangeBytes,
  encodeAdminChange,
  type UnsignedAdminChange,
} from '../../../consensus/admin-change.js'
import { quorum } from '../../../consensus/pbft/quorum.js'
import {
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
} from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { adminRejection } from '../../../machine/admin-changes.js'
import { CommandTag, encodeCommand } from '../../../machine/kv/commands.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'

const ROLE_PREFIX = 'change-'
/** The command that forgeries carry. It disables authentication, and succeeds in any state. */
const FORBIDDEN = [encodeCommand(CommandTag.AUTH_DISABLE, EMPTY)]

export class AdminChangeSigners {
  /** The current epoch. The caller increments it when a new one begins. */
  epoch = 0
  readonly #cluster: Cluster
  readonly #signers: readonly Member[]
  readonly #correct: readonly Member[]
  /** The genuine changes that were signed so far, oldest first. */
  readonly #signed: AdminChange[] = []
  #appliedCount = 0

  constructor(cluster: Cluster, correct: readonly Member[]) {
    this.#cluster = cluster
    this.#correct = correct
    this.#signers = correct.slice(0, quorum(cluster.members.length))
  }

  /**
   * Signs and submits a change. It replaces the previous change's role, so a lost or repeated
   * change is detectable.
   */
  async applyChange(client: Client): Promise<void> {
    const cluster = this.#cluster
    const number = this.#appliedCount + 1
    const add = AuthRoleAddRequest.encode({ name: ROLE_PREFIX + number }).finish()
    const remove = AuthRoleDeleteRequest.encode({ role: ROLE_PREFIX + (number - 1) }).finish()
    const commands = [encodeCommand(CommandTag.ROLE_ADD, add)]
    if (number > 1) commands.push(encodeCommand(CommandTag.ROLE_DELETE, remove))
    const change = this.#sign(this.#next(commands), this.#signers)
    this.#signed.push(change)
    await cluster.sleep(cluster.world.exponential(100))
    const result = await cluster.until(`change ${number} is executed`, () =>
      Client.submitSigned(client, encodeAdminChange(change)),
    )
    const rejection = adminRejection(change, result)
    const isApplied = rejection === null || rejection.endsWith('already applied')
    check(isApplied, 'rights', () => `a valid change was rejected: ${rejection}`)
    this.#appliedCount = number
    cluster.mark('signed-change-applied')
  }

  /** Returns a replayed change, or a forged one that passes all checks but one. */
  forgery(faulty: Member): Uint8Array {
    const cluster = this.#cluster
    const signers = this.#signers
    const wanted = this.#next(FORBIDDEN)
    const own = present(this.#sign(wanted, [faulty]).signatures[0])
    const genuine = this.#signed.length > 0 ? cluster.one(...this.#signed) : null
    const forgeries: (() => AdminChange)[] = [
      // One signature short of a quorum. The signers never vary, or forgeries could be combined.
      () => this.#sign(wanted, [faulty, ...signers.slice(2)]),
      () => ({ ...wanted, signatures: signers.map(() => own) }),
      () => ({
        ...wanted,
        signatures: signers.map(({ config }) => ({ ...own, signer: config.name })),
      }),
      () => this.#sign(wanted, signers, 'another cluster'),
    ]
    if (genuine !== null)
      forgeries.push(
        () => genuine,
        () => ({ ...genuine, number: wanted.number }),
        () => ({ ...present(this.#signed.at(-1)), commands: FORBIDDEN }),
      )
    if (this.epoch > 0) forgeries.push(() => this.#sign({ ...wanted, epoch: 0 }, signers))
    return encodeAdminChange(cluster.one(...forgeries)())
  }

  /** Checks that each correct replica has executed a prefix of the signed changes, and no other. */
  checkReplicas(): void {
    for (const { node, label } of this.#correct) {
      if (node?.replica.kv == null) continue
      const { enabled, roles } = node.replica.kv.auth.capture()
      check(enabled, 'rights', () => `the adversary disabled authentication on ${label}`)
      const count = present(node.replica.machine.nextChangeNumber) - 1
      const found = roles.flatMap(({ name }) => (name.startsWith(ROLE_PREFIX) ? name : [])).join()
      const expected = count === 0 ? '' : ROLE_PREFIX + count
      check(found === expected, 'rights', () => `${label} has [${found}] after ${count} changes`)
    }
  }

  #next(commands: readonly Uint8Array[]): UnsignedAdminChange {
    const number = this.#appliedCount + 1
    return { epoch: this.epoch, number, replacesUsers: false, commands, features: EMPTY }
  }

  #sign(
    change: UnsignedAdminChange,
    signers: readonly Member[],
    clusterId = this.#cluster.id,
  ): AdminChange {
    const bytes = adminChangeBytes(clusterId, change)
    const signatures = signers.map(({ config }) => ({
      signer: config.name,
      signature: present(config.pbft).signer.sign(bytes),
    }))
    return { ...change, signatures }
  }
}
