import { inflateSync } from 'node:zlib'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { isQuorateError } from '../../../src/base/error-kind.js'
import { defineMachine, MachineError, type StateMap, stateMap } from '../../../src/define/index.js'
import { hosted } from './hosted.js'

const state = { items: stateMap<unknown>() }
const set = ({ items }: { items: StateMap<unknown> }, key: string, value: unknown) =>
  items.set(key, value)
const first = defineMachine({
  name: 'shop',
  state,
  commands: { set, echo: (_, ...args: unknown[]) => args },
  queries: { get: ({ items }, key: string) => items.get(key) },
})

/** Runs a function as a command, after a write that a failure must undo. */
function attempt(run: (items: StateMap<unknown>) => unknown) {
  const commands = {
    run({ items }: { items: StateMap<unknown> }) {
      items.set('cart', { lines: [] })
      return run(items)
    },
  }
  return hosted(defineMachine({ name: 'shop', state, commands }))
}

const throwing = (error: unknown) => () => {
  throw error
}

describe('a command that fails', () => {
  it("gives the caller the application's own error, and has no effect", async () => {
    const own = Object.assign(new Error('sold out'), { code: 'SOLD_OUT', name: 'SoldOut' })
    const { client, machine, logged } = attempt(throwing(own))
    const error = await client.run().catch((error) => error)
    expect(error).toBeInstanceOf(MachineError)
    expect(isQuorateError(error)).toBe(true)
    const fields = { reason: 'rejected', kind: 'Refused', code: 'SOLD_OUT', mayHaveEffect: false }
    expect(error).toMatchObject({ ...fields, message: 'sold out' })
    expect([machine.state.items.size, logged]).toEqual([0, []])
  })

  it.each<[string, (items: StateMap<unknown>) => unknown]>([
    ['the engine', () => JSON.parse('{')],
    ['Node', () => new URL('no url')],
    ['zlib', () => inflateSync('no data')],
    ['a web API', () => atob('*')],
    ['a change in place', (items) => Object(items.get('cart')).lines.push(1)],
    ['a thrown string', throwing('text')],
    ['WebAssembly', () => new (Object(globalThis).WebAssembly.Module)(Uint8Array.of(1))],
    ['a numeric key', (items) => items.get(1 as never)],
    ['a long key', (items) => items.set('k'.repeat(1025), 1)],
    ['a promise', () => Promise.reject(new Error('late'))],
    ['an invalid range', (items) => items.keys({ reverse: true } as never)],
  ])('records no text of %s, and logs the error', (_, run) => {
    const { apply, machine, logged } = attempt(run)
    expect(apply('1 run')).toBe('failed')
    expect([machine.state.items.size, logged.length]).toEqual([0, 1])
  })

  // These results are replicated. A change would make members of two releases diverge.
  it.each<[string, (items: StateMap<unknown>) => unknown]>([
    ['items.tags', (items) => items.set('k', { tags: new Set() })],
    ['items', (items) => items.set('k', undefined)],
    ['items', (items) => items.set('k', { ['k'.repeat(2000)]: Array(1000).fill(new Date(0)) })],
    ['result.0', () => [Number.NaN]],
    ['result', () => 1n],
    ['result', () => new Date(Number.NaN)],
    ['result', () => ['x'.repeat(2 ** 20)]],
    ['result', () => 'é'.repeat(600_000)],
    [`result${'.0'.repeat(100)}`, () => JSON.parse(`${'['.repeat(101)}${']'.repeat(101)}`)],
  ])('records only the field of invalid value %#', async (field, run) => {
    const { apply, client, machine } = attempt(run)
    expect(apply('1 run')).toBe(`failed ${JSON.stringify({ field })}`)
    await expect(client.run()).rejects.toThrow(`run has failed: ${field} is not JSON`)
    expect(machine.state.items.size).toBe(0)
  })

  it('has no effect if the stack overflows within a write', () => {
    let writes = 0
    // While the stack unwinds, each write overflows at another point.
    const recurse = ({ items }: { items: StateMap<unknown> }): void => {
      try {
        recurse({ items })
      } finally {
        if (writes < 400) items.delete(`k${writes++}`)
      }
    }
    const definition = defineMachine({ name: 'shop', state, commands: { set, recurse } })
    const { apply, machine } = hosted(definition)
    for (let at = 0; at < 400; at++) apply(`1 set\n"k${at}"\n1`)
    const hash = machine.hash()
    expect(apply('1 recurse')).toBe('failed')
    expect([machine.state.items.size, machine.hash()]).toEqual([400, hash])
  })

  it('cannot flood the log', () => {
    const { apply, logged } = attempt(() => JSON.parse('{'))
    for (let count = 0; count < 500; count++) apply('1 run')
    expect(logged.length).toBeLessThan(250)
  })
})

describe('arguments', () => {
  it('keep their dates, and may be undefined', async () => {
    const args = [{ at: new Date(5), text: new Date(5).toJSON() }, undefined, null]
    const seen: unknown[] = []
    const commands = { note: (_: unknown, ...all: unknown[]) => void seen.push(...all) }
    await hosted(defineMachine({ name: 'shop', state, commands })).client.note(...args)
    expect(seen).toEqual(args)
  })

  it('are rejected in the caller if JSON would change them', async () => {
    await expect(hosted(first).client.set('k', { tags: new Map() })).rejects.toMatchObject({
      reason: 'invalid',
      kind: 'Invalid',
      message: expect.stringContaining('argument 2 of set: JSON cannot represent value.tags'),
    })
  })

  it.each<[string, string | Uint8Array]>([
    ['a later format', '2 echo'],
    ['invalid UTF-8', Buffer.from('1 echo\n"\xff"', 'latin1')],
    ['deep nesting', `1 echo\n${'['.repeat(200_000)}${']'.repeat(200_000)}`],
    ['a large value', `1 echo\n"${'x'.repeat(2 ** 20)}"`],
    ['large padding', `1 echo\n[${' '.repeat(2 ** 21)}]`],
    ['too many arguments', `1 echo${'\n0'.repeat(257)}`],
    ['an infinite number', '1 echo\n1e999'],
    ['a date in local time', '1 echo\n["2027-01-03T10:00"]\t[[0]]'],
    ['a date that does not parse', '1 echo\n["soon"]\t[[0]]'],
  ])('with %s never reach the command', (_, command) => {
    expect(hosted(first).apply(command)).toBe('invalid')
  })

  it('cannot make a member parse a long string once for each path of a date', () => {
    const parse = vi.spyOn(Date, 'parse')
    const result = hosted(first).apply(`1 echo\n"${' '.repeat(1000)}"\t[${'[],'.repeat(1000)}[]]`)
    const parsed = parse.mock.calls.length
    parse.mockRestore()
    expect([result, parsed]).toEqual(['invalid', 0])
  })

  it('are rejected in the caller if they exceed a limit together', async () => {
    const { echo } = hosted(first).client
    for (const args of [Array(257).fill(0), Array(2).fill('x'.repeat(1_000_000))])
      await expect(echo(...args)).rejects.toThrow('256 arguments of 1.5 MiB')
  })

  it("pass through the schema, whose text only the caller's own check reports", async () => {
    const args = z.tuple([z.string().trim(), z.number().int()])
    const commands = {
      add: { args, run: (_: unknown, sku: string, count: number) => [sku, count] },
    }
    const { apply, client } = hosted(defineMachine({ name: 'shop', state, commands }))
    expect(await client.add(' tea ', 2)).toEqual(['tea', 2])
    expect(apply('1 add\n"tea"\n0.5')).toBe('invalid')
    await expect(client.add('tea', 0.5)).rejects.toThrow(/^the arguments of add: .*value\.1: .*int/)
  })
})

describe('a new version', () => {
  const second = defineMachine({
    name: 'shop',
    version: 2,
    state: { ...state, notes: stateMap<string>() },
    commands: {
      set,
      note: {
        since: 2,
        args: z.tuple([z.string()]),
        run: ({ notes }, text: string) => notes.set('n', text),
      },
    },
  })

  it('has the results, hash and snapshot of the old one until it is active', async () => {
    const [old, current] = [hosted(first), hosted(second)]
    expect(current.machine.state.notes.size).toBe(0)
    for (const command of ['1 note\n"a"', '1 note\n1', '1 note\n[', '1 set\n"k"\n1'])
      expect(current.apply(command)).toBe(old.apply(command))
    expect(current.machine.hash()).toBe(old.machine.hash())
    expect([...current.machine.snapshot()]).toEqual([...old.machine.snapshot()])
    await expect(current.client.note('a')).rejects.toMatchObject({ reason: 'unknown' })
    current.context.version = 2
    await current.client.note('a')
    expect(current.machine.state.notes.get('n')).toBe('a')
  })

  it('keeps the maps of a snapshot that it does not declare', async () => {
    const [old, current] = [hosted(first), hosted(second)]
    current.context.version = 2
    await current.client.note('a')
    old.machine.restore(current.machine.snapshot())
    expect([...old.machine.snapshot()]).toEqual([...current.machine.snapshot()])
    expect(old.machine.hash()).toBe(current.machine.hash())
  })
})

it('the stored formats do not change', () => {
  const { machine, apply } = hosted(first)
  const { bytes } = first.operation('set', 'é', { at: new Date(0) })
  expect(String(bytes)).toBe('1 set\n"é"\n{"at":"1970-01-01T00:00:00.000Z"}\t[["at"]]')
  expect([apply(bytes), apply('1 echo\n1'), apply('1 get\n"é"')]).toEqual([
    'ok',
    'ok [1]',
    'unknown',
  ])
  expect(Array.from(machine.snapshot(), String)).toEqual([
    'state maps 1',
    'items\n"é"\n{"at":"1970-01-01T00:00:00.000Z"}\t[["at"]]',
  ])
  expect(machine.hash()).toBe('6d956d2e20381c5c')
})

it.each([[[]], [['state maps 2']], [['{"sum":1}']], [['quorate maps 1', 'items\n"k"']]])(
  'a restore rejects %j, and keeps the state',
  (chunks) => {
    const { machine, apply } = hosted(first)
    apply('1 set\n"a"\n1')
    expect(() => machine.restore(chunks.map((text) => Buffer.from(text)))).toThrow()
    expect(machine.state.items.entries()).toEqual([['a', 1]])
  },
)

describe('reverse', () => {
  it('finds the highest key of each prefix and start, across the nodes of the tree', async () => {
    const { client, machine } = hosted(first)
    const numbers = Array.from({ length: 1_200 }, (_, at) => String(2 * at).padStart(4, '0'))
    const keys = ['', ...numbers, `3${'\uffff'.repeat(1023)}`, '4']
    for (const key of keys) await client.set(key, 1)
    const highest = (range: object) =>
      machine.state.items.keys({ ...range, reverse: true, limit: 1 })[0]
    for (let at = 0; at < 2_400; at++) {
      const start = String(at).padStart(4, '0')
      expect(highest({ start })).toBe(numbers[at >> 1])
      expect(highest({ prefix: start.slice(0, 3) })).toBe(`${start.slice(0, 3)}8`)
    }
    expect([highest({}), highest({ start: '' }), highest({ prefix: '3' })]).toEqual([
      '4',
      '',
      keys.at(-2),
    ])
    expect(() => machine.state.items.keys({ reverse: 1 as never })).toThrow(TypeError)
  })

  // Members of 0.8.0 do the same, and these results are replicated.
  it.each([true, false, undefined])('throws in replicated code, even as %s', (reverse) => {
    const list = ({ items }: { items: Pick<StateMap<unknown>, 'keys'> }) =>
      items.keys({ reverse }).length
    const functions = {
      commands: { list },
      queries: { read: list },
      advance: list,
      nextDeadline: list,
    }
    const { apply, machine, logged, context } = hosted(
      defineMachine({ name: 'shop', state, ...functions }),
    )
    machine.advance?.(context)
    expect([apply('1 list'), machine.nextDeadline?.()]).toEqual(['failed', null])
    const message = 'a range can have the strings prefix and start, and a whole number limit'
    expect(logged).toMatchObject([{ message }, { message }, { message }])
    expect(String(machine.query(Buffer.from('1 read')))).toBe('ok 0')
  })
})

it('a loop over a map sees the keys of its start', async () => {
  const { client } = attempt((items) => {
    for (const [key] of items) items.set(`${key}+`, 1)
    return items.keys()
  })
  expect(await client.run()).toEqual(['cart', 'cart+'])
})

it('commands see the context, and queries see the principal but cannot write', async () => {
  const { client, context, logged } = hosted(
    defineMachine({
      name: 'shop',
      state,
      commands: { where: ({ context }) => context },
      queries: { who: ({ context }) => context, write: (maps) => set(Object(maps), 'k', 1) },
    }),
  )
  Object.assign(context, { index: 7, time: 9, principal: Uint8Array.of(1, 255) })
  expect(await client.where()).toEqual({ index: 7, time: 9, version: 1, principal: '01ff' })
  expect(await client.who()).toEqual({ principal: '01ff' })
  await expect(client.write()).rejects.toMatchObject({ reason: 'failed' })
  expect(String(logged)).toContain('items: only a command can change the state')
})

it('advance changes the state, and is undone if it throws', async () => {
  const { machine, client, logged } = hosted(
    defineMachine({
      name: 'shop',
      state: { holds: stateMap<number>() },
      commands: { hold: ({ holds }, key: string, until: number) => holds.set(key, until) },
      advance({ holds, context }) {
        for (const [key, until] of holds) if (until <= context.time) holds.delete(key)
        if (context.time === 13) throw new Error('a bug')
      },
      nextDeadline: ({ holds }) => holds.values({ limit: 1 })[0],
    }),
  )
  await client.hold('a', 10)
  machine.advance?.({ index: 2, time: 13 })
  expect([machine.nextDeadline?.(), logged.length]).toEqual([10, 1])
  machine.advance?.({ index: 3, time: 14 })
  expect(machine.nextDeadline?.()).toBeNull()
})

it('a client passes its options on, and reports a result of another machine', async () => {
  const seen: unknown[] = []
  const send = async (_: Uint8Array, options: object) => Buffer.from(String(seen.push(options)))
  const client = first.connect(
    { submit: send, query: send },
    { timeoutMs: 5, consistency: 'stale' },
  )
  await expect(client.set('k', 1)).rejects.toMatchObject({ mayHaveEffect: true })
  await expect(client.get('k')).rejects.toThrow('another state machine')
  expect(seen).toEqual([{ timeoutMs: 5 }, { timeoutMs: 5, consistency: 'stale' }])
  expect(() => first.connect(Promise.resolve() as never)).toThrow('connect needs the node')
})

it.each<[object, string]>([
  [{ name: 'a shop' }, 'name must have'],
  [{ version: 0 }, 'version must be'],
  [{ querys: {} }, 'unknown option querys'],
  [{ state: { items: new Map() } }, 'state.items must be declared with stateMap()'],
  [{ state: { context: stateMap() } }, 'state.context: this name is reserved'],
  [{ commands: undefined }, 'commands must be an object'],
  [{ commands: { 'a b': set } }, 'must be an ASCII identifier'],
  [{ commands: { async pay() {} } }, 'commands.pay cannot be async'],
  [{ commands: { pay: { since: 1 } } }, 'commands.pay.run must be a function'],
  [{ commands: { pay: { since: 2, run: set } } }, "the machine's version, which is 1"],
  [{ commands: { pay: { args: [z.string()], run: set } } }, 'must be a Standard Schema'],
  [{ queries: { get: { since: 1, run: set } } }, 'queries.get has the unknown option since'],
  [{ queries: { set } }, 'set is both a command and a query'],
  [{ advance: 1 }, 'advance must be a function'],
])('defineMachine rejects mistake %#', (changes, message) => {
  expect(() => defineMachine({ name: 'shop', state, commands: { set }, ...changes })).toThrow(
    message,
  )
})
