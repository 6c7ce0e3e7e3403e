/**
 * Random roles and requests against a model that lists, for each user, which points of the keyspace
 * it may read and write.
 */
import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { RequestOp } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import { command, compare, del, op, put, range, txn } from '../helpers.js'
import { auth, enabled, FEATURES } from './helpers.js'

const LETTERS = ['a', 'b', 'c', 'd']
/** Each letter, and one key between it and the next: the ranges of the test cannot separate more. */
const POINTS = LETTERS.flatMap((letter) => [letter, `${letter}m`])
const USERS = ['ann', 'bob']
const ROLES = ['one', 'two']

interface Span {
  readonly key: string
  readonly end: string
}

const letter = fc.constantFrom(...LETTERS)
const span: fc.Arbitrary<Span> = fc
  .tuple(letter, fc.constantFrom('', '\0', ...LETTERS))
  .filter(([key, end]) => end === '' || end === '\0' || key < end)
  .map(([key, end]) => ({ key, end }))
const user = fc.constantFrom(...USERS)
const role = fc.constantFrom(...ROLES)

const change = fc.oneof(
  fc.record({ do: fc.constant('grantRole' as const), user, role }),
  fc.record({ do: fc.constant('revokeRole' as const), user, role }),
  fc.record({ do: fc.constant('deleteRole' as const), role }),
  fc.record({
    do: fc.constant('grant' as const),
    role,
    span,
    type: fc.constantFrom(0 as const, 1 as const, 2 as const),
  }),
  fc.record({ do: fc.constant('revoke' as const), role, span }),
)

/** The permissions that a request needs. */
interface Wanted {
  readonly op: RequestOp
  readonly reads: readonly Span[]
  readonly writes: readonly Span[]
}

const simple: fc.Arbitrary<Wanted> = fc.oneof(
  span.map((one) => ({
    op: op.range({ key: one.key, rangeEnd: one.end }),
    reads: [one],
    writes: [],
  })),
  fc.tuple(letter, fc.boolean()).map(([key, prevKv]) => ({
    op: op.put({ key, prevKv }),
    reads: prevKv ? [{ key, end: '' }] : [],
    writes: [{ key, end: '' }],
  })),
  fc.tuple(span, fc.boolean()).map(([one, prevKv]) => ({
    op: op.del({ key: one.key, rangeEnd: one.end, prevKv }),
    reads: prevKv ? [one] : [],
    writes: [one],
  })),
)

function nested(inner: fc.Arbitrary<Wanted>): fc.Arbitrary<Wanted> {
  const none: Wanted[] = []
  const list = fc.oneof(fc.constant(none), fc.array(inner, { maxLength: 1 }))
  return fc.tuple(fc.array(span, { maxLength: 1 }), list, list).map(([compared, yes, no]) => ({
    op: op.txn({
      compare: compared.map(({ key, end }) => compare({ key, rangeEnd: end })),
      success: yes.map((one) => one.op),
      failure: no.map((one) => one.op),
    }),
    reads: [...compared, ...[...yes, ...no].flatMap(({ reads }) => reads)],
    writes: [...yes, ...no].flatMap(({ writes }) => writes),
  }))
}

const request = fc.oneof(simple, nested(simple), nested(nested(simple)))

function commandOf({ request }: RequestOp): Uint8Array {
  switch (request?.$case) {
    case 'requestRange':
      return command.range(range(request.value))
    case 'requestPut':
      return command.put(put(request.value))
    case 'requestDeleteRange':
      return command.del(del(request.value))
    case 'requestTxn':
      return command.txn(txn(request.value))
    default:
      throw new Error('no request')
  }
}

const has = ({ key, end }: Span, point: string) =>
  end === '' ? point === key : point >= key && (end === '\0' || point < end)

class Model {
  readonly roles = new Map<string, Map<string, { span: Span; type: number }>>()
  readonly users = new Map(USERS.map((name) => [name, new Set<string>()]))

  constructor() {
    for (const name of ROLES) this.roles.set(name, new Map())
  }

  may(name: string, not: number, spans: readonly Span[]): boolean {
    const granted = [...(this.users.get(name) ?? [])]
      .flatMap((one) => [...(this.roles.get(one)?.values() ?? [])])
      .filter(({ type }) => type !== not)
    return POINTS.every(
      (point) =>
        !spans.some((one) => has(one, point)) || granted.some((one) => has(one.span, point)),
    )
  }
}

/** Applies a change to both, and returns whether the machine accepted it whenever the model did. */
function apply(
  model: Model,
  as: ReturnType<typeof enabled>['as'],
  one: typeof change extends fc.Arbitrary<infer T> ? T : never,
): void {
  const rights = model.roles.get(one.role)
  const ok = (bytes: Uint8Array, expected: boolean) =>
    expect(as('root', bytes) === 'ok').toBe(expected)
  switch (one.do) {
    case 'grantRole':
      model.users.get(one.user)?.add(one.role)
      return ok(auth.grantRole(one.user, one.role), true)
    case 'revokeRole':
      return ok(
        auth.revokeRole(one.user, one.role),
        model.users.get(one.user)?.delete(one.role) === true,
      )
    case 'deleteRole':
      // The role exists again at once, without permissions and users.
      rights?.clear()
      for (const roles of model.users.values()) roles.delete(one.role)
      ok(auth.roleDelete(one.role), true)
      return ok(auth.roleAdd(one.role), true)
    case 'grant': {
      const { span, type } = one
      rights?.set(`${span.key}-${span.end}`, { span, type })
      return ok(auth.grant(one.role, type, span.key, span.end), true)
    }
    case 'revoke':
      return ok(
        auth.revoke(one.role, one.span.key, one.span.end),
        rights?.delete(`${one.span.key}-${one.span.end}`) === true,
      )
  }
}

test('a request is denied exactly if the model denies one of its keys', { tags: 'slow' }, () => {
  const steps = fc.array(fc.oneof(change, fc.record({ user, request })), {
    minLength: 10,
    maxLength: 40,
  })
  let allowed = 0
  let denied = 0
  fc.assert(
    fc.property(steps, (all) => {
      const { as, root, machine } = enabled()
      root(auth.userAdd('bob'), ...ROLES.map(auth.roleAdd))
      const model = new Model()
      for (const step of all) {
        if ('do' in step) {
          apply(model, as, step)
          continue
        }
        const { op: wanted, reads, writes } = step.request
        const may = model.may(step.user, 1, reads) && model.may(step.user, 0, writes)
        const result = as(step.user, commandOf(wanted))
        // Other errors, as for a key that is put twice, are found first.
        if (typeof result === 'string' && !result.startsWith('7')) continue
        expect(result === '7 etcdserver: permission denied').toBe(!may)
        if (may) allowed++
        else denied++
      }
      const copy = new KvMachine()
      copy.restore(machine.snapshot() as Iterable<Uint8Array>)
      expect(copy.hash()).toBe(machine.hash())
      expect(copy.auth.revision).toBe(machine.auth.revision)
      expect(copy.apply(auth.status(), { index: 1, time: 1, features: FEATURES })[0]).toBe(3)
    }),
    { numRuns: 150 },
  )
  expect(Math.min(allowed, denied)).toBeGreaterThan(50)
})
