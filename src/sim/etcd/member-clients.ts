/**
 * Clients that read from a single member, as through etcd's API. They send ranges or read-only
 * transactions, either linearizable or serializable.
 */

import { RangeRequest, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, decodeCommand, encodeCommand } from '../../machine/kv/commands.js'
import { ignoringPageErrors } from '../../machine/pages/files.js'
import {
  firstStep,
  type MemberView,
  type Step,
  stepAfterRead,
} from '../../replica/etcd/requests.js'
import type { Member, MemberLife } from '../application.js'
import { check } from '../checkers/violation.js'
import type { World } from '../world.js'
import type { KvCall } from './judge.js'
import { decodeRange, decodeRangeTxn, type KvOperation, rangeOf } from './requests.js'

const CLIENTS = 2
const THINK_MS_MEAN = 60
const DEADLINE_MS = 2_000

export interface MemberReads {
  /** Records the start of a read. If `isStale`, the read may return any earlier state. */
  started(operation: KvOperation, isStale: boolean): KvCall
  ended(record: KvCall): void
}

export class MemberClients {
  readonly #world: World
  readonly #members: readonly Member[]
  readonly #reads: MemberReads

  constructor(world: World, members: readonly Member[], reads: MemberReads) {
    this.#world = world
    this.#members = members
    this.#reads = reads
    for (let i = 0; i < CLIENTS; i++) this.#think()
  }

  #think(): void {
    this.#world.after(this.#world.exponential(THINK_MS_MEAN), () => {
      const chosen = this.#world.int(0, Math.max(0, this.#members.length - 1))
      const life = this.#members[chosen]?.life ?? null
      if (life !== null) this.#read(life)
      this.#think()
    })
  }

  #read(life: MemberLife): void {
    const world = this.#world
    const operation: KvOperation = world.chance(0.5)
      ? { f: 'list' }
      : { f: 'get', key: `k${world.int(1, 6)}` }
    const serializable = world.chance(0.7)
    const range = {
      ...(operation.f === 'get' ? rangeOf(operation.key, '') : rangeOf('\0', '\0')),
      serializable,
    }
    const isTxn = world.chance(0.3)
    const command = isTxn
      ? encodeCommand(CommandTag.TXN, txnOf(range))
      : encodeCommand(CommandTag.RANGE, RangeRequest.encode(range).finish())
    const record = this.#reads.started(operation, serializable)
    serve(life, command, (answer) => {
      check(answer[0] === 0, 'member-read', () => `${JSON.stringify(operation)} was refused`)
      const bytes = answer.subarray(1)
      record.answer = isTxn ? decodeRangeTxn(bytes) : decodeRange(bytes)
      this.#reads.ended(record)
    })
  }
}

function txnOf(range: RangeRequest): Uint8Array {
  const success = [{ request: { $case: 'requestRange', value: range } as const }]
  return TxnRequest.encode({ compare: [], success, failure: [] }).finish()
}

/** Serves a request like the gRPC service. Ignores those that are rejected or must be ordered. */
function serve(life: MemberLife, command: Uint8Array, answer: (bytes: Uint8Array) => void): void {
  const view: MemberView = { serving: () => true, caughtUp: () => life.caughtUp(), query: life }
  const take = (step: Step): void => {
    if (step.type === 'Query') ignoringPageErrors(() => answer(life.machine.query(command)))()
    else if (step.type === 'Confirm')
      life.read(DEADLINE_MS, (outcome) => take(stepAfterRead(outcome, view)))
  }
  take(firstStep(decodeCommand(command), view))
}
