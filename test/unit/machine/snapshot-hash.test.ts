import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { featuresUpTo, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { isolateMachine } from '../../../src/machine/isolated.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import type { StateMachine } from '../../../src/machine/state-machine.js'
import { MachineHashes } from '../../../src/node/data/machine-hashes.js'
import { Counter } from './counter.js'

const hosted = (changes: Partial<StateMachine> = {}, features = SUPPORTED_FEATURES) =>
  new SessionMachine(
    isolateMachine(Object.assign(new Counter(), { count: 5 }, changes), Buffer.from),
    MACHINE_LIMITS,
    features,
  )

function saved(machine: SessionMachine) {
  machine.applyEntry({ index: 1, time: 1, requests: [] })
  return Array.from(machine.snapshot(), (piece) => new Uint8Array(piece))
}

const forgetful = {
  restore(this: Counter, chunks: Iterable<Uint8Array>) {
    this.count = [...chunks].length
  },
}
const throwing = {
  hash(): string {
    throw new Error('a bug')
  },
}

it.each([
  ['a correct machine', {}, null],
  ['a machine that loses data', forgetful, 1],
  ['a state whose hash throws', throwing, 1],
  ['newer code', { ...forgetful, identity: { name: 'counter', version: 2 } }, null],
])('a restore compares the hash of %s', (_, changes, expected) => {
  const machine = hosted(changes)
  machine.restore(saved(hosted()))
  expect(machine.mismatchedSnapshot).toBe(expected)
})

it('a snapshot has the bytes of 0.7.0 until the feature is enabled', () => {
  const features = featuresUpTo('0.7.0')
  const plain = Object.assign(new Counter(), { count: 5 })
  expect(saved(hosted(throwing, features))).toEqual(
    saved(new SessionMachine(plain, MACHINE_LIMITS, features)),
  )
})

it('a PBFT replica never omits the hash', () => {
  expect(() => saved(hosted(throwing))).toThrow('a bug')
})

it('a Raft member omits a hash that throws or was too slow', () => {
  let now = 0
  const slow = {
    hash() {
      now += 600
      return '5'
    },
  }
  for (const changes of [throwing, slow]) {
    const source = hosted(changes)
    const hashes = new MachineHashes(source, SILENT, () => now)
    source.hashForSnapshot = () => hashes.current()
    saved(source)
    const machine = hosted(forgetful)
    machine.restore(saved(source))
    expect(machine.mismatchedSnapshot).toBeNull()
  }
  expect(now).toBe(600)
})
