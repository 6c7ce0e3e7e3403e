/** Which requests in etcd's log are executed, skipped or refused. */
import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { replay, UnknownOutcome } from '../../../src/machine/backup/etcd-replay.js'
import { Store } from '../../../src/machine/kv/store.js'
import { message } from './messages.js'

const AUTH_REVISION = 5
const by = (user: string, request: object, revision = AUTH_REVISION) => ({
  ...request,
  100: { 2: user, 3: revision },
})
const put = (key: string, more = {}) => ({ 4: { 1: key, ...more } })
const putOp = (key: string, more = {}) => ({ 2: { 1: key, ...more } })
const txn = (...success: object[]) => ({ 6: { 2: success } })
const nested = (key: string) => txn({ 4: { 2: putOp(key) } })
const grant = (key: string, end: string) =>
  by('root', { 1203: { 1: 'app', 2: { 2: key, 3: end } } })
const [LEASED, PREV_KV] = [{ 3: 7 }, { 4: 1 }]
const [NO_SPACE, CORRUPT] = [1, 2]
const raise = (type: number) => ({ 10: { 1: 1, 2: 1, 3: type } })
const clear = (type: number) => ({ 10: { 1: 2, 2: 1, 3: type } })

/** Returns the number of new revisions. The user `app` may only write `a`, and `secret` has lease 7. */
function revisionsOf(requests: object[], earlier: object[] = []): number {
  const store = new Store()
  const users = ['app', 'root'].map((name) => ({
    name,
    passwordHash: '',
    noPassword: false,
    roles: [name],
  }))
  const roles = [{ name: 'app', permissions: [{ type: 1 as const, key: 'a', end: '' }] }]
  store.auth.restore({ enabled: true, revision: AUTH_REVISION, users, roles })
  const entriesOf = (all: object[]) =>
    all.map((one, i) => ({ index: i + 1, term: 1, request: message(one), change: EMPTY }))
  const play = (entries: object[], before: object[]) =>
    replay(store, {
      file: { *entries() {} },
      log: { entries: entriesOf(entries), earlier: entriesOf(before) },
      hash: () => '',
    })
  play([{ 8: { 1: 60, 2: 7 } }, by('root', put('secret', LEASED))], [])
  play(requests, earlier)
  return store.revision - 2
}

it.each<[string, object[]]>([
  ['a permitted transaction', [by('app', txn(putOp('a')))]],
  [
    'a transaction above the default limit',
    [by('root', txn(...Array.from({ length: 200 }, (_, i) => putOp(`k${i}`))))],
  ],
  ['a deletion without space', [raise(NO_SPACE), by('root', { 5: { 1: 'secret' } })]],
  ['a put after an alarm', [raise(NO_SPACE), clear(NO_SPACE), by('app', put('a'))]],
])('executes %s', (_, requests) => expect(revisionsOf(requests)).toBe(1))

it.each<[string, object[]]>([
  [
    'a denied put',
    [by('app', put('b')), by('app', put('a', LEASED)), by('app', put('a', PREV_KV))],
  ],
  ['a denied transaction', [by('app', txn(putOp('b'))), txn(putOp('a'))]],
  ['a put with an outdated login', [by('root', put('a'), 4)]],
  ['a put without space', [raise(NO_SPACE), by('root', put('a'))]],
  [
    'a disputed transaction that changes nothing',
    [by('app', txn({ 4: { 2: { 3: { 1: 'none' } } } }))],
  ],
  ['a role without a name', [by('root', { 1200: {} })]],
])('skips %s', (_, requests) => expect(revisionsOf(requests)).toBe(0))

it('skips a put during an alarm that the db no longer has', () => {
  expect(revisionsOf([by('app', put('a')), clear(NO_SPACE)], [raise(NO_SPACE)])).toBe(0)
})

it.each<[string, object[]]>([
  ["a transaction with another user's lease", [by('app', txn(putOp('a', LEASED)))]],
  ['a transaction that reads through prev_kv', [by('app', txn(putOp('a', PREV_KV)))]],
  ['a nested transaction without rights', [by('app', nested('b'))]],
  ['a nested transaction without a user', [nested('b')]],
  ['a nested put without space', [raise(NO_SPACE), by('root', nested('a'))]],
  ['a denied deletion during an alarm', [raise(NO_SPACE), by('app', { 5: { 1: 'secret' } })]],
  [
    'a put after one of two alarms',
    [raise(NO_SPACE), raise(CORRUPT), clear(CORRUPT), by('app', put('a'))],
  ],
  ['a lease that root revokes with an outdated login', [by('root', { 9: { 1: 7 } }, 4)]],
  ['a put beside a range that fails', [by('root', txn(putOp('a'), { 1: { 1: 'a', 4: 99 } }))]],
  ['a permission for an empty range', [grant('b', 'a')]],
  ['a permission without a key', [grant('', 'a')]],
  ['a change of one of two permissions at a key', [grant('a', 'c'), grant('a', 'c')]],
  ['an empty password', [by('root', { 1103: { 1: 'app' } })]],
  ['a malformed hash', [by('root', { 1103: { 1: 'app', 3: '!' } })]],
  ['an unknown request', [{ 77: {} }]],
])('refuses %s', (_, requests) => expect(() => revisionsOf(requests)).toThrow(UnknownOutcome))
