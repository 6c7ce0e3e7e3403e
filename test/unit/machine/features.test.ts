import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeFeatures, NO_FEATURES, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import type { ApplyContext } from '../../../src/machine/state-machine.js'
import { Counter } from './counter.js'

/** A machine that answers 1 if the command may use an enabled feature. */
class Cautious extends Counter {
  override apply(command: Uint8Array, context?: ApplyContext): Uint8Array {
    super.apply(command)
    return Uint8Array.of(context?.features?.has('upgrade') === true ? 1 : 0)
  }
}

const opening: Request = { session: 0, seq: 9, ackedThrough: 0, command: new Uint8Array(0) }
const command = encodeFeatures(SUPPORTED_FEATURES)
const enabling: Request = { ...opening, seq: 10, command, enables: true }
const ask = (seq: number): Request => ({ ...opening, session: 1, seq })

function begun(): SessionMachine {
  const machine = new SessionMachine(new Cautious())
  machine.applyEntry({ index: 1, time: 1, requests: [opening, ask(1)] })
  return machine
}

it('a feature is enabled from the entry after the command that enables it', () => {
  const machine = begun()
  expect(machine.features).toBe(NO_FEATURES)
  const requests = [ask(2), enabling, ask(3)]
  const [before, enabled, same] = machine.applyEntry({ index: 2, time: 2, requests })
  expect([before?.[1], same?.[1]]).toEqual([0, 0])
  expect(enabled?.subarray(1)).toEqual(command)
  expect(machine.features).toEqual(SUPPORTED_FEATURES)
  const [behind] = machine.applyEntry({ index: 3, time: 3, requests: [ask(4)] })
  expect(behind?.[1]).toBe(1)
})

it('enabled features are part of snapshots and of the hash', () => {
  const machine = begun()
  const other = begun()
  machine.applyEntry({ index: 2, time: 2, requests: [enabling, opening] })
  other.applyEntry({ index: 2, time: 2, requests: [ask(1), opening] })
  expect(machine.fullHash()).not.toBe(other.fullHash())
  const restored = new SessionMachine(new Cautious())
  restored.restore(Array.from(machine.snapshot(), (piece) => new Uint8Array(piece)))
  expect(restored.features).toEqual(SUPPORTED_FEATURES)
  expect(restored.fullHash()).toBe(machine.fullHash())
})

it('enabling a feature twice has no further effect', () => {
  const machine = begun()
  machine.applyEntry({ index: 2, time: 2, requests: [enabling] })
  const { features } = machine
  machine.applyEntry({ index: 3, time: 3, requests: [enabling] })
  expect(machine.features).toBe(features)
})
