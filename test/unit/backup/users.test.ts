/** Users and roles in snapshots of the store, and in files of etcd. */
import { expect, test } from 'vitest'
import { importStore } from '../../../src/machine/backup/import.js'
import { machineSnapshot } from '../../../src/machine/backup/machine-snapshot.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { auth, enabled, READ, READWRITE, usersOf } from '../machine/auth/helpers.js'
import { command, put, speak } from '../machine/helpers.js'
import { backupOf, machineOf, readerOf } from './helpers.js'

function withUsers(machine?: KvMachine) {
  const users = usersOf(machine)
  users.root(auth.userAdd('root'), auth.grantRole('root', 'root'), auth.roleAdd('a\u00e9'))
  users.root(auth.userAdd('\u{1f600}', { options: { noPassword: true } }))
  users.root(auth.grantRole('\u{1f600}', 'a\u00e9'), auth.roleAdd('b'))
  for (let i = 0; i < 200; i++)
    users.root(auth.grant('b', READWRITE, `${i}`), auth.grant('b', READ, `${i}`, '\0'))
  users.root(auth.enable(), command.put(put({ key: 'k', value: 'v' })))
  return users.machine
}

const stateOf = (machine: KvMachine) => machine.freeze().users

test('a snapshot restores users and roles, in chunks of limited size', () => {
  const machine = withUsers(new KvMachine({ ...KV_LIMITS, snapshotChunkBytes: 500 }))
  const chunks = Array.from(machine.snapshot(), (chunk) => chunk.slice())
  expect(chunks.length).toBeGreaterThan(8)
  expect(Math.max(...chunks.map((chunk) => chunk.length))).toBeLessThan(600)
  const copy = new KvMachine()
  const { auth: seen } = copy
  copy.restore(chunks)
  expect(stateOf(copy)).toEqual(stateOf(machine))
  expect([seen.enabled, seen.revision]).toEqual([true, machine.auth.revision])
  expect(copy.hash()).toBe(machine.hash())
  for (const [i, chunk] of chunks.entries())
    if (chunk[0] === 7)
      expect(() => copy.restore(chunks.toSpliced(i, 1))).toThrow(/users|hash of the restored/)
})

test('a snapshot contains the users at its time, whatever is changed meanwhile', () => {
  const { machine, root } = enabled()
  const before = stateOf(machine)
  const snapshot = machine.snapshot()
  const chunks: Uint8Array[] = []
  for (const chunk of snapshot) {
    chunks.push(chunk.slice())
    root(auth.roleAdd(`r${chunks.length}`))
  }
  const copy = new KvMachine()
  copy.restore(chunks)
  expect(stateOf(copy)).toEqual(before)
})

test('a store that never had users writes no chunk for them', () => {
  const { machine, put: write } = speak(new KvMachine())
  write({ key: 'a', value: '1' })
  expect(Array.from(machine.snapshot(), (chunk) => chunk[0])).toEqual([1, 2, 3, 6])
  // The hash that 0.1.0 computes.
  expect(machine.hash()).toBe('f156e47a61033b49')
})

test('a file of etcd has the same users and roles, and restores them on request', () => {
  const machine = withUsers()
  const file = readerOf(backupOf(machine))
  const store = importStore(file, { users: true })
  expect(stateOf(machineOf(store))).toEqual(stateOf(machine))
  expect(importStore(file).auth.untouched).toBe(true)
  const restored = new SessionMachine(new KvMachine())
  restored.restore(machineSnapshot(store, 1))
  expect([...restored.features]).toEqual(['upgrade', 'users'])
})

test('a file of etcd has the users of its revision, whatever is changed meanwhile', () => {
  const { machine, root } = enabled()
  const before = stateOf(machine)
  let n = 0
  const file = readerOf(backupOf(machine, () => root(auth.roleAdd(`r${n++}`))))
  expect(stateOf(machineOf(importStore(file, { users: true })))).toEqual(before)
})
