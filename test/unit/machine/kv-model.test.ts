import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Hasher } from '../../../src/machine/hash.js'
import { decodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { validate } from '../../../src/machine/kv/validate.js'
import { piecesOf } from '../../support/snapshot.js'
import { type Step, steps } from './arbitrary.js'
import { outcome } from './helpers.js'
import { Model, ModelError } from './model.js'

function plain(x: unknown): unknown {
  return JSON.parse(
    JSON.stringify(x, (_, v) =>
      v instanceof Uint8Array ? Buffer.from(v).toString('latin1') : v,
    ) ?? 'null',
  )
}

function ask(model: Model, bytes: Uint8Array): unknown {
  const command = decodeCommand(bytes)
  try {
    switch (command.type) {
      case 'Put':
        model.checkPut(command.request, false)
        return model.put(command.request)
      case 'DeleteRange':
        return model.deleteRange(command.request)
      case 'Range':
        return model.range(command.request)
      case 'Txn':
        return model.txn(command.request)
      case 'Compact':
        return model.compact(command.request)
      case 'LeaseGrant':
        return model.grant(command.request)
      case 'LeaseRevoke':
        return model.revoke(command.request)
      case 'LeaseKeepAlives':
        return model.keepAlive(command.request.ids)
      case 'LeaseTimeToLive':
        return model.timeToLive(command.request)
      case 'LeaseLeases':
        return model.listLeases()
      case 'Alarm':
      case 'Refused':
        throw new Error('the generator made a command that does not decode')
    }
  } catch (error) {
    if (error instanceof ModelError) return error.message
    throw error
  } finally {
    model.commit()
  }
}

interface ItemHash {
  readonly revision: number
  readonly a: number
  readonly b: number
}

/**
 * Hashes of everything that can be read at the compacted revision or later, computed from the model's events
 * alone.
 */
function hashesOf(model: Model): ItemHash[] {
  const hasher = new Hasher()
  const hashes: ItemHash[] = []
  let sub = 0
  model.events.forEach((event, i) => {
    sub = model.events[i - 1]?.rev === event.rev ? sub + 1 : 0
    const next = model.events.slice(i + 1).find((later) => later.key === event.key)
    const readable =
      event.kv === null
        ? event.rev > model.compacted
        : next === undefined || next.rev > model.compacted
    if (!readable) return
    const name = hasher.begin(0x51).latin1(event.key).finish()
    const { a, b } = name
    hasher
      .begin(0x51)
      .pair(a, b)
      .number(event.rev)
      .number(event.kv?.createRevision ?? 0)
    hasher.pair(sub, event.kv?.version ?? 0)
    if (event.kv !== null && event.kv.lease !== '0') hasher.latin1(event.kv.lease)
    if (event.kv !== null) hasher.bytes(event.kv.value)
    hasher.finish()
    hashes.push({ revision: event.rev, a: hasher.a, b: hasher.b })
  })
  return hashes
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => (sum + number) | 0, 0)
}

/** The hash of the whole state, computed by its definition. */
function hashFromScratch(model: Model, items: readonly ItemHash[]): string {
  const hasher = new Hasher()
  const sumA = sumOf(items.map(({ a }) => a))
  const sumB = sumOf(items.map(({ b }) => b))
  let leaseA = 0
  let leaseB = 0
  for (const [id, { ttl, deadline }] of model.leases) {
    const { a, b } = hasher.begin(0x53).latin1(id).number(ttl).number(deadline).finish()
    leaseA = (leaseA + a) | 0
    leaseB = (leaseB + b) | 0
  }
  const state = hasher.begin(0x52).pair(sumA, sumB).number(model.rev).number(model.compacted)
  return state.pair(leaseA, leaseB).number(model.leases.size).pair(0, 0).number(0).finish().hex()
}

const seen = { ok: 0, refused: 0, failed: 0, restored: 0, compacted: 0, attached: 0, expired: 0 }

/** So small that most requests take several steps, and the trees have several pages. */
const LIMITS = { ...KV_LIMITS, stepKeys: 2, blockEvents: 4, pageBytes: 256 }

/** Calls of `expect` take most of the time of many short steps. */
function same(seen: unknown, wanted: unknown): void {
  if (!Object.is(seen, wanted)) expect(seen).toBe(wanted)
}

function runSteps(list: readonly Step[]): void {
  let machine = new KvMachine(LIMITS)
  const model = new Model()
  for (const [i, step] of list.entries()) {
    if (step.type === 'collect') {
      machine.collect(step.events)
    } else if (step.type === 'time') {
      seen.expired += model.advance(step.ms)
      machine.advance({ index: i, time: model.time })
    } else if (step.type === 'restore') {
      const fresh = new KvMachine(LIMITS)
      fresh.restore(piecesOf(machine.snapshot()))
      machine = fresh
      seen.restored++
    } else {
      const before = machine.hash()
      const refusal = validate(step.bytes)
      const result = outcome(
        step.bytes[0] ?? 0,
        machine.apply(step.bytes, { index: i, time: model.time }),
      )
      if (refusal !== null) {
        seen.refused++
        same(result, `${refusal.code} ${refusal.message}`)
        same(machine.hash(), before)
        continue
      }
      const expected = ask(model, step.bytes)
      if (typeof expected === 'string') {
        seen.failed++
        same(String(result).replace(/^\d+ /, ''), expected)
        same(machine.hash(), before)
      } else {
        seen.ok++
        if (step.bytes[0] === 4) seen.compacted++
        if (model.events.at(-1)?.kv?.lease !== '0') seen.attached++
        expect(plain(result)).toEqual(plain(expected))
      }
    }
    same(machine.revision, model.rev)
    const items = hashesOf(model)
    same(machine.hash(), hashFromScratch(model, items))
    const asked = model.compacted + (i % (model.rev - model.compacted + 1))
    const until = items.filter(({ revision }) => revision <= asked)
    same(machine.hashAt(asked), sumOf(until.map(({ a }) => a)) >>> 0)
    same(machine.nextDeadline(), model.leases.get(model.expiring()[0] ?? '')?.deadline ?? null)
    const events = machine.eventsSince(Math.max(0, model.compacted), 1000)
    const wanted = model.events.filter((event) => event.rev >= model.compacted)
    same(
      events?.map((e) => `${e.mod} ${e.key} ${e.deleted}`).join('\n'),
      wanted.map((e) => `${e.rev} ${e.key} ${e.kv === null}`).join('\n'),
    )
  }
}

test('the store answers every request like a simple model that keeps all events', {
  tags: 'slow',
}, () => {
  fc.assert(
    fc.property(steps, (list) => runSteps(list)),
    { numRuns: 400, seed: 1 },
  )
  // A run in which one kind of outcome is rare shows nothing.
  expect(Math.min(...Object.values(seen)), JSON.stringify(seen)).toBeGreaterThan(150)
})

test('the same with other seeds in each run', { tags: 'slow' }, () => {
  fc.assert(
    fc.property(steps, (list) => runSteps(list)),
    { numRuns: 200 },
  )
})
