/** One simulated user. Its calls go to a random instance, as through a load balancer. */
import { pick, type RandomState } from '../../base/random.js'
import { TablesError } from '../api/errors.js'
import type { Incarnation, Instance } from './instance.js'
import type { SeedRun } from './seed.js'
import { formatError, formatValue } from './words.js'

/** How long a client waits for an unresponsive instance, which may still run the call later. */
const TIMEOUT_MS = 5_000
const POLL_INTERVAL_MS = 100

export class Client {
  readonly name: string
  /** Describes the client's pending call, or null if there is none. */
  waitsFor: string | null = null
  readonly #seed: SeedRun
  readonly #routes: RandomState
  #calls = 0

  constructor(seed: SeedRun, number: number) {
    this.name = `client ${number}`
    this.#seed = seed
    this.#routes = seed.runtime.randomOf(`routes of ${this.name}`)
  }

  /** A proxy for the service. It has no `then`, so that `await` does not treat it as a promise. */
  readonly service: object = new Proxy(
    {},
    {
      get: (_, method) =>
        typeof method === 'symbol' || method === 'then' ? undefined : this.#methodOf(method),
    },
  )

  #methodOf(method: string): unknown {
    return new Proxy((...values: unknown[]) => this.#call(method, values), {
      get(target, name) {
        if (typeof name === 'symbol' || name === 'then' || name in target)
          return Reflect.get(target, name)
        throw new TypeError(
          `a client can call only the top-level methods of what \`instance\` returns, not ${method}.${name}`,
        )
      },
    })
  }

  async #call(method: string, values: unknown[]): Promise<unknown> {
    const { runtime, instances, plan } = this.#seed
    const call = `${method}(${values.map(formatValue).join(', ')})`
    const id = `${this.name} call ${++this.#calls}`
    // Choose the order once, so that a down instance does not change later random choices.
    const first = instances.indexOf(pick(this.#routes, instances))
    const order = [...instances.slice(first), ...instances.slice(0, first)]
    this.#seed.counts.calls++
    for (let waitMs = plan.hopMs; ; waitMs = POLL_INTERVAL_MS) {
      await runtime.outside.process.sleep(waitMs)
      const instance = order.find(({ life }) => life?.started && !life.isStopping)
      if (!instance?.life) continue
      runtime.tell(`${this.name} calls ${call} on ${instance.name}`)
      this.waitsFor = `${call} on ${instance.name}`
      try {
        const result = await this.#exchange(instance, instance.life, id, method, values)
        runtime.tell(
          `${this.name} gets ${result === undefined ? 'its answer' : formatValue(result)}`,
        )
        return result
      } catch (error) {
        runtime.tell(`${this.name} gets ${formatError(error)}`)
        throw error
      } finally {
        this.waitsFor = null
      }
    }
  }

  #exchange(instance: Instance, life: Incarnation, id: string, method: string, values: unknown[]) {
    const seed = this.#seed
    const { runtime, faults, plan } = seed
    const { process, calls } = life
    const outside = runtime.outside.process
    return new Promise((resolve, reject) => {
      const giveUp = () =>
        reject(new TablesError('Indeterminate', `${instance.name} has not answered`))
      const lose = () => outside.after(plan.hopMs, giveUp)
      const watch = () => (process.isPaused ? giveUp() : outside.after(TIMEOUT_MS, watch, isOpen))
      const isOpen = () => process.isAlive && calls.has(lose)
      const answer = (settle: (value: unknown) => void) => (value: unknown) => {
        if (!process.isAlive) return
        calls.delete(lose)
        if (faults.take('answer', [this.name]) === undefined)
          return outside.after(plan.hopMs, () => settle(value))
        runtime.tellFault(`the answer of ${instance.name} to ${this.name} is lost`)
        outside.after(TIMEOUT_MS, giveUp)
      }
      const serve = async (): Promise<unknown> => {
        const service = Object(life.started?.service)
        if (typeof service[method] !== 'function') {
          const text = `${this.name} calls ${method}, but ${instance.name} has returned no such method`
          runtime.fail({ reason: 'Failed', text })
        }
        try {
          return await service[method](...values)
        } catch (error) {
          seed.failIfAssertion(error, `${method} on ${instance.name}`)
          throw error
        }
      }
      calls.add(lose)
      outside.after(TIMEOUT_MS, watch, isOpen)
      process.after(0, () => {
        runtime.as(process.actor(this.name, id), serve).then(answer(resolve), answer(reject))
      })
    })
  }
}
