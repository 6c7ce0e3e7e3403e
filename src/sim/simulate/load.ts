/**
 * Converts a user's workload into a load of the simulator. Draws its operations, records the
 * history and checks it.
 */
import { present } from '../../base/assert.js'
import { checkLinearizable } from '../../check/check.js'
import type { Operation } from '../../check/history.js'
import { counterexampleWords } from '../../check/report.js'
import type { Value } from '../../check/value.js'
import type { StateMachine } from '../../machine/state-machine.js'
import type { Asked, Load } from '../application.js'
import type { Recorded } from '../checkers/history.js'
import { check } from '../checkers/violation.js'
import { copyForApplication } from '../program-bytes.js'
import type { World } from '../world.js'
import type { Checks, Draw, SimulatedOperation } from './options.js'
import { checkSnapshots } from './snapshot-check.js'

/** Maximum number of search steps of the linearizability check in one run. */
const STEPS_MAX = 1_000_000

interface Record {
  readonly client: number
  readonly operation: SimulatedOperation
  readonly bytes: Uint8Array
  readonly invokedAt: number
  completedAt: number
  readonly invokedMs: number
  outcome: 'pending' | 'ok' | 'failed' | 'unknown'
  output: Value
}

export class UserLoad<T extends StateMachine> implements Load {
  readonly operations: readonly Recorded[] = []
  readonly #world: World
  readonly #workload: (draw: Draw) => SimulatedOperation
  readonly #checks: Checks<T>
  readonly #newMachine: () => StateMachine
  readonly #records: Record[] = []
  readonly #counts = { ok: 0, failed: 0, unknown: 0 }
  #clock = 0
  #unique = 0

  constructor(
    world: World,
    workload: (draw: Draw) => SimulatedOperation,
    checks: Checks<T>,
    newMachine: () => StateMachine,
  ) {
    this.#newMachine = newMachine
    this.#world = world
    this.#workload = workload
    this.#checks = checks
  }

  counts(): ReturnType<Load['counts']> {
    return { ...this.#counts }
  }

  next(client: number): () => Asked {
    const world = this.#world
    const operation = this.#workload({
      client,
      unique: ++this.#unique,
      int: (min, max) => world.int(min, max),
      chance: (share) => world.chance(share),
      pick: (some) => present(some[world.int(0, some.length - 1)]),
    })
    // Copy the bytes, as a real node's `submit` does, since the workload may reuse its buffer.
    const bytes = Uint8Array.from(operation.bytes)
    return () => this.#ask(client, operation, bytes)
  }

  last(client: number): () => Asked {
    return this.next(client)
  }

  judge(): number {
    const undecided = this.judgeHistory()
    const executed = this.#records.filter(
      ({ operation, outcome }) => operation.type === 'command' && outcome === 'ok',
    )
    checkSnapshots(
      this.#newMachine,
      executed.map(({ bytes, invokedMs }) => ({ bytes, time: Math.floor(invokedMs) })),
    )
    return undecided
  }

  judgeHistory(): number {
    const { model } = this.#checks
    if (model === undefined) return 0
    const operations = this.#records.map(asOperation)
    const result = checkLinearizable(operations, model, { stepsMax: STEPS_MAX })
    const { counterexample } = result
    check(result.verdict !== 'violation', 'linearizable', () =>
      counterexample === null ? 'no order' : counterexampleWords(counterexample).join('\n'),
    )
    return result.undecided.length
  }

  #ask(client: number, operation: SimulatedOperation, bytes: Uint8Array): Asked {
    const record: Record = {
      client,
      operation,
      bytes,
      invokedAt: this.#clock++,
      completedAt: Number.POSITIVE_INFINITY,
      invokedMs: this.#world.now,
      outcome: 'pending',
      output: null,
    }
    this.#records.push(record)
    const { type, f, key, value } = operation
    return {
      type,
      bytes,
      recorded: record,
      told: () => JSON.stringify({ f, key, value }),
      answered: (answer) => {
        record.output = operation.answer(copyForApplication(answer))
        record.completedAt = this.#clock++
        this.#end(record, 'ok')
      },
      failed: () => {
        record.completedAt = this.#clock++
        this.#end(record, 'failed')
      },
      unknown: () => this.#end(record, 'unknown'),
    }
  }

  #end(record: Record, outcome: 'ok' | 'failed' | 'unknown'): void {
    record.outcome = outcome
    this.#counts[outcome]++
  }
}

function asOperation(record: Record, id: number): Operation {
  const { operation, outcome } = record
  return {
    id,
    process: record.client,
    f: operation.f,
    key: operation.key ?? null,
    input: operation.value ?? null,
    outcome: outcome === 'ok' ? 'ok' : outcome === 'failed' ? 'fail' : 'info',
    output: record.output,
    error: null,
    asked: {},
    answer: {},
    invokedAt: record.invokedAt,
    completedAt: record.completedAt,
    time: { invoked: record.invokedMs, completed: null },
  }
}
