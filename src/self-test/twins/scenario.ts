/**
 * A scenario of Twins (Bano et al. 2020): the key that two nodes share, the view of each round,
 * which determines its leader, and the partition of the nodes in each round. All scenarios are
 * numbered, and only one of each set of equivalent scenarios is run.
 */
import type { NodeId } from '../../consensus/ids.js'
import { MUTATIONS, type Mutation, mutationOf, textOf } from './mutation.js'

export const REPLICAS: readonly NodeId[] = ['n1', 'n2', 'n3', 'n4']
export const ROUNDS = 4

export interface Scenario {
  /** The replicas that have a twin. In `sides`, the twins follow the replicas in this order. */
  readonly twins: readonly NodeId[]
  /** The view of each round. Its primary is the leader. */
  readonly views: readonly number[]
  /** The partition of each round, as a bit for each node. The first replica is on side 0. */
  readonly sides: readonly number[]
  /** How the compromised replica mutates its messages, or null if it does not. */
  readonly mutation: Mutation | null
}

/** Number of view sequences. The view increases by one or two per round. */
const JUMPS = 2 ** (ROUNDS - 1)

export interface ScenarioSpace {
  /** Number of shared keys. PBFT with four replicas tolerates one. */
  readonly pairs: number
  /** Whether every scenario is combined with each mutation, or with none. */
  readonly mutated: boolean
}

/** Returns the size of the range of scenario numbers, including equivalent scenarios. */
export function scenarioCount(space: ScenarioSpace): number {
  const variants = space.mutated ? MUTATIONS.length : 1
  return choicesOf(space.pairs) * JUMPS * sidesOf(space.pairs) ** ROUNDS * variants
}

/**
 * Number of ways to choose the twins. With one pair, each replica is tried. With more, only the
 * first replicas are, which lead the first views.
 */
function choicesOf(pairs: number): number {
  return pairs === 1 ? REPLICAS.length : 1
}

function sidesOf(pairs: number): number {
  return 2 ** (REPLICAS.length + pairs - 1)
}

/**
 * The step between scenario numbers. It is large, to scatter them, and coprime to their count, so
 * that none is repeated.
 */
const STRIDE = 1_000_003_739n

/** Yields each scenario once, in a scattered order. */
export function* scenariosOf(space: ScenarioSpace): Generator<Scenario> {
  const size = BigInt(scenarioCount(space))
  for (let i = 0n; i < size; i++) {
    const scenario = scenarioOf(Number((i * STRIDE) % size), space)
    if (scenario !== null) yield scenario
  }
}

/** Decodes a scenario's number. Returns null if another number stands for the same scenario. */
export function scenarioOf(number: number, { pairs, mutated }: ScenarioSpace): Scenario | null {
  let rest = number
  const take = (radix: number): number => {
    const digit = rest % radix
    rest = Math.floor(rest / radix)
    return digit
  }
  const first = take(choicesOf(pairs))
  const views = [0]
  for (let round = 1; round < ROUNDS; round++) views.push((views.at(-1) ?? 0) + 1 + take(2))
  const sides = Array.from({ length: ROUNDS }, () => 2 * take(sidesOf(pairs)))
  const mutation = mutated ? (MUTATIONS[take(MUTATIONS.length)] ?? null) : null
  const scenario = { twins: REPLICAS.slice(first, first + pairs), views, sides, mutation }
  return pairs === 1 && isSwapped(scenario) ? null : scenario
}

/** Whether swapping the two twins gives a smaller, equivalent scenario, which is run instead. */
function isSwapped({ twins, sides }: Scenario): boolean {
  const place = REPLICAS.indexOf(twins[0] ?? '')
  for (const mask of sides) {
    const swapped = swap(mask, place, REPLICAS.length)
    if (swapped !== mask) return swapped < mask
  }
  return false
}

/** Swaps nodes `a` and `b` in a partition, and keeps the first replica on side 0. */
function swap(mask: number, a: number, b: number): number {
  const [x, y] = [(mask >> a) & 1, (mask >> b) & 1]
  const swapped = x === y ? mask : mask ^ (1 << a) ^ (1 << b)
  const all = 2 ** (REPLICAS.length + 1) - 1
  return (swapped & 1) === 1 ? all ^ swapped : swapped
}

export function printScenario({ twins, views, sides, mutation }: Scenario): string {
  const parts = [`twins=${twins.join()}`, `views=${views.join()}`, `sides=${sides.join()}`]
  if (mutation !== null) parts.push(`mutation=${textOf(mutation)}`)
  return parts.join(' ')
}

/** Returns the scenario, or a description of the problem. */
export function parseScenario(text: string): Scenario | string {
  const fields = new Map(
    text
      .trim()
      .split(/\s+/)
      .map((part) => part.split('=') as [string, string]),
  )
  const numbers = (name: string) => (fields.get(name) ?? '').split(',').map(Number)
  const twins = (fields.get('twins') ?? '').split(',')
  const [views, sides] = [numbers('views'), numbers('sides')]
  if (!twins.every((id) => REPLICAS.includes(id)))
    return `twins: expected some of ${REPLICAS.join()}`
  const isNumber = (n: number) => Number.isInteger(n) && n >= 0 && n < 2 ** 10
  if (views.length !== ROUNDS || !views.every(isNumber)) return `views: expected ${ROUNDS} numbers`
  if (sides.length !== ROUNDS || !sides.every(isNumber)) return `sides: expected ${ROUNDS} numbers`
  const mutation = fields.has('mutation') ? mutationOf(fields.get('mutation') ?? '') : null
  if (mutation === undefined)
    return `mutation: expected such as ${textOf(MUTATIONS[0] as Mutation)}`
  return { twins, views, sides, mutation }
}
