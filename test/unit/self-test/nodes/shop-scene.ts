/** Whole nodes in simulated time that run a defined machine, and a client that buys tickets. */
import { expect } from 'vitest'
import { type CommandContext, defineMachine, stateMap } from '../../../../src/define/index.js'
import type { StateMachine } from '../../../../src/machine/state-machine.js'
import { attempt, type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import type { Plan } from '../../../../src/self-test/nodes/plan.js'
import { simulated } from './simulated.js'

const shopOf = (version: number, priceAt: (context: CommandContext) => number) =>
  defineMachine({
    name: 'shop',
    version,
    state: { tickets: stateMap<object>(), holds: stateMap<number>() },
    commands: {
      buy({ tickets, holds, context }, id: string) {
        tickets.set(id, { price: priceAt(context), index: context.index, time: context.time })
        holds.set(id, context.time + 300)
      },
    },
    advance({ holds, context }) {
      for (const [id, time] of holds) if (time <= context.time) holds.delete(id)
    },
    nextDeadline: ({ holds }) => holds.values({ limit: 1 })[0],
  })

export const RELEASES = {
  first: shopOf(1, () => 10),
  /** Raises the price of the tickets that were sold before. */
  careless: shopOf(2, () => 12),
  careful: shopOf(2, ({ version }) => (version >= 2 ? 12 : 10)),
}
export const REFUSAL = 'gives a different state than before the restart'
export const RECORD = `${DATA_DIR}/node.replay`

export class ShopScene {
  readonly cluster: Cluster
  readonly sold: string[] = []
  /** Creates a member's next machine. Default: the first release. */
  readonly code = new Map<Member, () => StateMachine>()
  readonly #machines = new Map<Member, StateMachine>()
  #client: ReturnType<typeof RELEASES.first.connect> | undefined
  #ids = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
    cluster.newMachine = (member) => {
      const machine = (this.code.get(member) ?? RELEASES.first.create)()
      this.#machines.set(member, machine)
      return machine
    }
  }

  /** Returns whether the sale was acknowledged. */
  async tryToBuy(): Promise<boolean> {
    this.#client ??= RELEASES.first.connect(await this.cluster.loadedQuorate('buyer'))
    const [id, { buy }] = [String(++this.#ids).padStart(6, '0'), this.#client]
    const isSold = !((await attempt(() => buy(id))) instanceof Error)
    if (isSold) this.sold.push(id)
    return isSold
  }

  async buy(count: number): Promise<void> {
    for (let left = count; left > 0; left--)
      await this.cluster.until('a sale', () => this.tryToBuy())
  }

  async stop(...members: Member[]): Promise<void> {
    for (const member of members) member.stop()
    await this.until('they stop', () => members.every(({ process }) => process === null))
  }

  async start(...members: Member[]): Promise<void> {
    for (const member of members) member.start()
    await this.until('they are ready', () =>
      members.every(({ node }) => node?.status.notReady() === null),
    )
  }

  /** Starts stopped members with the careless release, which must be refused, and restores the code. */
  async expectRefusal(...members: Member[]): Promise<void> {
    for (const member of members) {
      this.code.set(member, RELEASES.careless.create)
      member.mayEnd = true
      member.start()
    }
    await this.until('they are refused', () => {
      for (const { node } of members) expect(node?.status.notReady()).not.toBeNull()
      return members.every(({ process }) => process === null)
    })
    for (const member of members) {
      expect(member.error).toMatchObject({ exitCode: 7, message: expect.stringContaining(REFUSAL) })
      this.code.delete(member)
      member.mayEnd = false
    }
  }

  /** Waits until each member has all acknowledged tickets, and returns the prices that occur. */
  async prices(members = this.cluster.members): Promise<number[]> {
    const tickets = () =>
      members.flatMap((member) =>
        this.sold.map((id) => Object(this.#machines.get(member)).state.tickets.get(id)),
      )
    await this.until('all have all tickets', () => !tickets().includes(undefined))
    return [...new Set(tickets().map(({ price }) => price))]
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    const why = () =>
      this.cluster.members.map(({ node, error }) => error?.message ?? node?.status.notReady())
    await this.cluster.until(() => `${what} (${why().join('; ')})`, holds, 20)
  }
}

/** Runs a script on a cluster that is ready. Any exit that the script does not allow fails it. */
export function withShop(
  plan: Pick<Plan, 'protocol'> & Partial<Plan>,
  script: (scene: ShopScene, first: Member, all: Member[]) => Promise<void>,
): Promise<void> {
  const members = plan.protocol === 'raft' ? 3 : 4
  const usual = { members, snapshotEntries: 10_000, nameLength: 0, changesMembers: false }
  return simulated({ ...usual, ...plan }, async (cluster) => {
    const scene = new ShopScene(cluster)
    cluster.healedAt = 0
    await scene.start(...cluster.members)
    await script(scene, cluster.members[0]!, cluster.members)
  })
}

export const filesIn = ({ disk }: Member, folder: string): string[] =>
  disk.files
    .paths()
    .filter((path) => path.startsWith(`${DATA_DIR}/${folder}`) && !path.endsWith('.tmp'))

/** Inverts one byte of a file, at this fraction of its content. A segment ends with unused zeros. */
export function corrupt({ disk }: Member, path: string, fraction: number): void {
  const bytes = Uint8Array.from(disk.files.content(path) ?? [])
  bytes[Math.floor(fraction * bytes.findLastIndex((byte) => byte !== 0))]! ^= 0xff
  disk.files.overwrite(path, bytes)
}
