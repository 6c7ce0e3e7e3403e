/** Records every state of every member's store, independently of the archive's code. */
import { latin1Decode } from '../../../base/latin1.js'
import { KvMachine, type StoreFollower } from '../../../machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../machine/kv/limits.js'
import type { Store } from '../../../machine/kv/store.js'
import type { Runtime } from '../runtime.js'

export class StateHistory {
  /** When each state first appeared on any member. */
  readonly firstAt: Map<string, number> = new Map()
  isRecording = true
  /** By revision: the last time that a member applied it, or a metadata change just before it. */
  readonly #lastAt: number[] = []
  readonly #runtime: Runtime

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  /** Returns the last revision that no member applied after `time`. */
  settledAt(time: number): number {
    const late = this.#lastAt.findIndex((at) => at > time)
    return (late < 0 ? this.#lastAt.length : late) - 1
  }

  newMachine(): KvMachine {
    const machine = new KvMachine(KV_LIMITS)
    const follow = machine.follow.bind(machine)
    const watching = (other?: StoreFollower): StoreFollower => ({
      begins: (store) => {
        other?.begins(store)
        this.#watch(store)
      },
      commanded: () => other?.commanded(),
      raised: (from, index) => other?.raised(from, index),
    })
    follow(watching())
    machine.follow = (other) => follow(watching(other))
    return machine
  }

  /** Hooks `commit`, which ends every command and every lease expiry. */
  #watch(store: Store): void {
    if (Object.hasOwn(store, 'commit')) return
    const commit = store.commit.bind(store)
    const markOf = () =>
      [store.revision, store.leases.size, store.auth.revision, store.auth.enabled].join()
    let mark = markOf()
    this.#note(store)
    store.commit = () => {
      const before = store.revision
      const revision = commit()
      if (markOf() === mark) return revision
      mark = markOf()
      this.#note(store)
      this.#lastAt[revision > before ? revision : revision + 1] = this.#runtime.outside.wall
      return revision
    }
  }

  #note(store: Store): void {
    const state = describeStore(store)
    if (this.isRecording && !this.firstAt.has(state))
      this.firstAt.set(state, this.#runtime.outside.wall)
  }
}

export function describeStore(store: Store): string {
  const keys: unknown[] = []
  store.versions.scan({ low: '', high: null }, store.revision, (key, one) => {
    if (one !== null)
      keys.push([key, latin1Decode(one.value), one.create, one.mod, one.version, one.lease])
    return true
  })
  const leases = [...store.leases.all()].map(({ id, ttl }) => `${id}:${ttl}`).sort()
  const { enabled, revision, users, roles } = store.auth.capture()
  const rights = [
    ...users.map((one) => [one.name, one.passwordHash, one.noPassword, one.roles]),
    ...roles.map(({ name, permissions }) => [
      name,
      permissions.map((one) => [one.type, one.key, one.end]),
    ]),
  ]
  return JSON.stringify([store.revision, keys, leases, enabled, revision, rights])
}
