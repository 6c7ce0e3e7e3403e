/** Upgrades that a faulty primary has ordered without any check. */
import { expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { encodeFeatures, featuresUpTo } from '../../../src/consensus/features.js'
import { encodeVersion } from '../../../src/consensus/machine-version.js'
import { isUpgradeDenied } from '../../../src/machine/answers.js'
import { STORE } from '../../../src/machine/identity.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'

const USER = new Uint8Array(32).fill(1)
const STRANGER = new Uint8Array(32).fill(2)
const LATER = ['leaseGrace', 'of-a-later-release']

function upgrade(auth: Uint8Array, names: Iterable<string>, hasUsers = true) {
  const store = new KvMachine()
  if (hasUsers) store.installRoot(toHex(USER))
  const machine = new SessionMachine(store)
  const command = encodeFeatures(names)
  const request = { session: 0, seq: 1, ackedThrough: 0, command, auth, enables: true } as const
  const [answer] = machine.applyEntry({ index: 1, time: 1, requests: [request] })
  return { isDenied: isUpgradeDenied(answer!.subarray(1)), features: machine.features }
}

it('denies a key that is not a user any upgrade past 0.6.0, and enables no part of it', () => {
  expect(upgrade(STRANGER, LATER)).toEqual({ isDenied: true, features: new Set() })
})

it('enables the features of 0.7.0 only for a user', () => {
  const features = featuresUpTo('0.7.0')
  expect(upgrade(STRANGER, features)).toEqual({ isDenied: true, features: new Set() })
  expect(upgrade(USER, features)).toEqual({ isDenied: false, features })
})

it('stops at an authorized upgrade to a later release', () => {
  expect(() => upgrade(USER, LATER)).toThrow('a later release')
  expect(() => upgrade(STRANGER, LATER, false)).toThrow('a later release')
})

it('replays an upgrade up to 0.6.0 as that release did, whoever signed it', () => {
  const features = featuresUpTo('0.6.0')
  expect(upgrade(STRANGER, features)).toEqual({ isDenied: false, features })
})

it('replays a higher version of the machine as 0.6.0 did, whoever signed it', () => {
  const store = Object.assign(new KvMachine(), { identity: { ...STORE, version: 2 } })
  store.installRoot(toHex(USER))
  const machine = new SessionMachine(store)
  const request = { session: 0, seq: 1, ackedThrough: 0, command: encodeVersion(2), auth: STRANGER }
  machine.applyEntry({ index: 1, time: 1, requests: [{ ...request, enables: true }] })
  expect(machine.version).toBe(2)
})
