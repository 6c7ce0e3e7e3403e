/** The search of small PBFT worlds: its simplifications change nothing, and its results are reproducible. */
import { describe, expect, it } from 'vitest'
import { clonePlain, encodePlain } from '../../../src/base/plain.js'
import { pick, seededRandom } from '../../../src/base/random.js'
import { Pbft } from '../../../src/consensus/pbft/index.js'
import type { Checkpoint } from '../../../src/consensus/pbft/messages.js'
import { checkpointsProblem } from '../../../src/consensus/pbft/proofs.js'
import { explorePbft } from '../../../src/self-test/explore/explore.js'
import { DeliverableMessages } from '../../../src/self-test/explore/pbft/alphabet.js'
import { watermarksOf } from '../../../src/self-test/explore/pbft/checkpoints.js'
import { PBFT_WORLDS, type PbftWorld } from '../../../src/self-test/explore/pbft/list.js'
import { normalise, rulesOf } from '../../../src/self-test/explore/pbft/normal.js'
import {
  checkReplicaPair,
  checkSent,
  type ReplicaFacts,
} from '../../../src/self-test/explore/pbft/promises.js'
import { type Replica, Stepper } from '../../../src/self-test/explore/pbft/replica.js'
import { setupOf, signedBy } from '../../../src/self-test/explore/pbft/setting.js'
import { run } from '../cli/run.js'

function world(name: string): PbftWorld {
  const found = PBFT_WORLDS.find((one) => one.name === name)
  if (found === undefined) throw new Error(`no world ${name}`)
  return found
}

function explored(given: PbftWorld, symmetry = true) {
  const exploration = explorePbft(given, { symmetry })
  while (exploration.progress.states < given.statesMax && exploration.advance(50));
  return exploration
}

describe('small worlds of PBFT', () => {
  it('the first states of a world are as many as ever, and break no promise', {
    tags: 'slow',
  }, () => {
    const exploration = explored({ ...world('lying-backup'), statesMax: 2_000 })
    expect(exploration.found).toBeNull()
    // Another number means that the core can do more or less than before. Find out why before you change it here.
    expect(exploration.progress).toMatchObject({ states: 2_010, transitions: 5_161, depth: 7 })
  })

  it('without merged names, there are as many more worlds as permutations', {
    tags: 'slow',
  }, () => {
    const five = { ...world('six'), replicas: 5 }
    const orbits = explored(five)
    const all = explored(five, false)
    expect(all.complete && orbits.complete).toBe(true)
    expect(all.progress.depth).toBe(orbits.progress.depth)
    // The four backups are equivalent, except to a message that distinguishes them.
    expect(all.progress.states).toBeGreaterThan(5 * orbits.progress.states)
    expect(all.progress.states).toBeLessThanOrEqual(24 * orbits.progress.states)
  })

  it('the same seed gives the same walks, from the given start', { tags: 'slow' }, () => {
    const sampled = { ...world('two-indices-3'), statesMax: 80 }
    expect(explored(sampled).progress).toEqual(explored(sampled).progress)
    expect(() => explorePbft({ ...world('three-views'), begin: ['n1 gives up'] })).toThrow(
      'no move "n1 gives up", but:',
    )
  })

  it('events without an effect lead to the same normal form', { tags: 'slow' }, () => {
    let quiet = 0
    for (const name of ['lying-primary', 'lying-successor', 'two-indices-3', 'two-checkpoints'])
      quiet += quietDeliveries(world(name), 1)
    expect(quiet).toBeGreaterThan(1_500)
  })
})

/**
 * Counts the messages along a walk that had no effect on a core that others could notice. Each must leave its
 * normal form unchanged.
 */
function quietDeliveries(given: PbftWorld, seed: number): number {
  const setting = setupOf(given)
  const bodies = setting.batches.flatMap(({ batch }) => batch ?? [])
  const shared = new Set<object>([setting.options, ...bodies])
  const alphabet = new DeliverableMessages(setting)
  const stepper = new Stepper(setting, shared)
  const random = seededRandom(seed)
  const honest = [...setting.ids.keys()].filter((place) => place !== setting.byzantine)
  const replicas = setting.ids.map((_, at) => stepper.first(at))
  let quiet = 0
  for (let i = 0; i < 15; i++) {
    const at = pick(random, honest)
    const before = replicas[at] as Replica
    const said = replicas.map(
      (one) => new Map([...one.said].map(([key, m]) => [key, alphabet.numberOf(m)])),
    )
    const normal = encodePlain(before.core.state, shared)
    const nexts: Replica[] = []
    for (const { deliveries } of alphabet.groupsFor(at, said))
      for (const { from, messages } of deliveries) {
        const core = new Pbft(clonePlain(before.core.state, shared))
        const effects = messages.flatMap((message) => core.step({ type: 'Receive', from, message }))
        if (effects.every(({ type }) => type === 'Note')) {
          quiet++
          normalise(core.state, setting)
          expect(encodePlain(core.state, shared)).toBe(normal)
        } else {
          const { replica } = stepper.take(before, { type: 'hear', from, messages })
          if (replica !== null) nexts.push(replica)
        }
      }
    const { replica } = stepper.take(before, { type: 'leave' })
    if (replica !== null && before.core.state.view + 1 < setting.views) nexts.push(replica)
    if (nexts.length > 0) replicas[at] = pick(random, nexts)
  }
  return quiet
}

describe("the faulty replica's messages about checkpoints", () => {
  const setting = setupOf(world('two-checkpoints'))
  const told = (sender: string): Checkpoint => ({
    type: 'Checkpoint',
    index: 1,
    digest: 'a',
    ...signedBy(sender),
  })
  const trueOnes = (real: readonly Checkpoint[]) =>
    watermarksOf(setting, real).filter(
      ({ stable, checkpoints }) =>
        checkpoints[0]?.index === stable &&
        checkpointsProblem(checkpoints, rulesOf(setting)(0)) === null,
    )

  it('contain a proof only with Q-1 others, and also claims without one', () => {
    const alone = watermarksOf(setting, [])
    expect(new Set(alone.map(({ stable }) => stable))).toEqual(new Set([1, 2]))
    expect(new Set(alone.map(({ checkpoints }) => checkpoints.length))).toEqual(new Set([0, 1, 3]))
    expect(trueOnes([])).toEqual([])
    expect(trueOnes([told('n1')])).toEqual([])
    expect(trueOnes([told('n1'), told('n3')]).map(({ stable }) => stable)).toEqual([1])
  })

  it('include valid proofs for other indices', () => {
    const claims = watermarksOf(setting, [told('n1'), told('n3')])
    const borrowed = claims.filter(
      ({ stable, checkpoints }) =>
        stable === 2 && checkpointsProblem(checkpoints, rulesOf(setting)(0)) === null,
    )
    expect(borrowed.map(({ checkpoints }) => checkpoints[0]?.index)).toEqual([1])
  })
})

describe('the search detects', () => {
  const nothing: ReplicaFacts = {
    prepared: new Map(),
    committed: [],
    entered: [],
    stable: 0,
    reported: 0,
  }
  const committed = { ...nothing, committed: [{ index: 1, view: 0, digest: 'a' }] }

  it('two batches at one index, two certificates in one view, and a view that begins without committed batches', () => {
    const other = { ...nothing, committed: [{ index: 1, view: 1, digest: 'b' }] }
    expect(checkReplicaPair(committed, other)).toContain('agreement')
    const prepared = (digest: string) => ({ ...nothing, prepared: new Map([['0 1', digest]]) })
    expect(checkReplicaPair(prepared('a'), prepared('b'))).toContain('certificates')
    const entered = (digests: string[], stable = 0) => ({
      ...nothing,
      entered: [{ view: 1, stable, digests }],
    })
    expect(checkReplicaPair(committed, entered([]))).toContain('survival')
    expect(checkReplicaPair(committed, entered(['b']))).toContain('survival')
    expect(checkReplicaPair(committed, entered(['a']))).toBeNull()
    expect(checkReplicaPair(committed, entered([], 1))).toBeNull()
  })

  it('a stable checkpoint that two correct replicas never reported', () => {
    const behind = { ...nothing, stable: 2 }
    expect(checkReplicaPair(behind, { ...nothing, reported: 1 })).toContain('low watermark')
    expect(checkReplicaPair(behind, { ...nothing, reported: 2 })).toBeNull()
    expect(checkReplicaPair({ ...behind, reported: 2 }, nothing)).toBeNull()
    // One replica alone may have it from the others.
    expect(checkReplicaPair(behind, behind)).toBeNull()
  })

  it('a replica that contradicts itself or votes in a view that it has left', () => {
    const signed = { sender: 'n2', epoch: 0, signature: new Uint8Array(0) }
    const vote = (digest: string) =>
      ({ type: 'Prepare', view: 0, index: 1, digest, ...signed }) as const
    const left = { type: 'ViewChange', view: 1, stable: 0, checkpoints: [], prepared: [] } as const
    expect(checkSent(new Map(), [vote('a'), vote('a')])).toBeNull()
    expect(checkSent(new Map(), [vote('a'), vote('b')])).toContain('contradiction')
    expect(checkSent(new Map(), [{ ...left, ...signed }, vote('a')])).toContain('left view')
  })

  it('a primary that proposes something else than its NEW-VIEW', () => {
    const signed = { sender: 'n2', epoch: 0, signature: new Uint8Array(0) }
    const proposed = (digest: string) =>
      ({ type: 'Proposed', view: 1, index: 1, digest, ...signed }) as const
    const opening = {
      type: 'NewView',
      view: 1,
      viewChanges: [],
      proposals: [proposed('a')],
      ...signed,
    } as const
    const again = (digest: string) =>
      ({ type: 'PrePrepare', proposed: proposed(digest), batch: null }) as const
    const said = new Map()
    expect(checkSent(said, [opening, again('a')])).toBeNull()
    expect([...said.keys()]).toEqual(['NewView 1'])
    expect(checkSent(said, [again('b')])).toContain('contradiction')
  })
})

describe('quorate explore --protocol pbft', () => {
  it('searches a world by its name', { tags: 'slow' }, async () => {
    const { code, stdout } = await run(['explore', '--protocol', 'pbft', '--world', 'six'])
    expect(code).toBe(0)
    expect(stdout).toContain('323 states, 2138 transitions, depth 15; the whole space')
    expect(stdout.trim().split('\n').at(-1)).toBe('worlds-pbft: 1 passed, 0 failed, 0 skipped')
  })
})
