/** Finding etcd's members. Directories that etcd itself has written are in test/suites/take-over. */
import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { crc32c } from '../../../src/base/crc32c.js'
import { membersOf } from '../../../src/node/restore/etcd-membership.js'
import { message } from './messages.js'

const json = JSON.stringify
const change = (type: number, id: number, context = {}) => ({
  change: message({ 2: type, 3: id, 4: json(context) }),
})
const add = (id: number, url: string) => change(0, id, { peerURLs: [url] })
const addLearner = (id: number, url: string) => change(3, id, { peerURLs: [url], isLearner: true })
const promote = (id: number) => change(0, id, { peerURLs: null, isPromote: true })
const move = (id: number, url: string) => change(2, id, { peerURLs: [url] })
const remove = (id: number) => change(1, id)
const publish = (id: number, name: string) => ({
  request: message({ 2: 'PUT', 3: `/0/members/${id}/attributes`, 4: json({ name }) }),
})

/** The member 1 has another name in the db than in the `.snap` file. Both are at index 5. */
function membersAfter(
  later: object[],
  { version = '3.5.0', idInDb = '1', flipped = 0 } = {},
): string {
  const buckets: Record<string, Record<string, string>> = {
    cluster: { clusterVersion: version },
    members: { [idInDb]: json({ name: 'db', peerURLs: ['a'] }) },
  }
  const db = {
    *entries(name: string) {
      for (const [key, value] of Object.entries(buckets[name] ?? {}))
        yield { key: Buffer.from(key), value: Buffer.from(value) }
    },
  }
  const of = (Children: object) => ({ Children })
  const member = of({
    raftAttributes: { Value: json({ peerURLs: ['a'] }) },
    attributes: { Value: json({ name: 'snap' }) },
  })
  const content = {
    1: json({
      Root: of({ 0: of({ members: of({ 1: member }), removed_members: of({ 9: {} }) }) }),
    }),
  }
  const file = message({ 1: (crc32c(message(content)) ^ flipped) >>> 0, 2: content })
  const snap = { names: ['0000000000000001-0000000000000005.snap'], read: () => file }
  const entries = later.map((one, i) => ({
    term: 1,
    index: 6 + i,
    request: EMPTY,
    change: EMPTY,
    ...one,
  }))
  const last = { term: 1, index: 5 }
  const earlier = [{ ...last, request: EMPTY, ...move(1, 'before') }]
  const log = { memberId: '1', entries, earlier, wholeAfter: 4, snapshots: [last], last }
  return [...membersOf({ db, appliedIndex: 5, log, snap }).values()]
    .map(({ name, peerURLs, isLearner }) => `${name}=${peerURLs}${isLearner ? '?' : ''}`)
    .join()
}

it.each([
  ['an added member', [add(2, 'b'), publish(2, 'two'), add(3, 'c')], 'snap=a,two=b,=c'],
  ['a promoted learner', [addLearner(2, 'b'), promote(2)], 'snap=a,=b'],
  ['a moved member', [move(1, 'b')], 'snap=b'],
  ['a removed member', [add(2, 'b'), remove(2), publish(2, 'two')], 'snap=a'],
  ['no second learner', [addLearner(2, 'b'), addLearner(3, 'c')], 'snap=a,=b?'],
  ['no URL twice', [add(2, 'a'), add(3, 'c'), move(3, 'a')], 'snap=a,=c'],
  ['no id twice', [add(1, 'b'), add(9, 'c')], 'snap=a'],
  ['no change of an unknown member', [move(2, 'b'), promote(2), remove(2)], 'snap=a'],
])('before 3.6, the .snap file and the log give %s', (_, later, expected) => {
  expect(membersAfter(later)).toBe(expected)
})

it('refuses a damaged .snap file that the log cannot replace', () => {
  expect(() => membersAfter([], { flipped: 1 })).toThrow(/members are unknown/)
})

it('from 3.6 on, begins with the db, unless an older etcd has restored it', () => {
  const later = [add(2, 'b'), { request: message({ 1301: { 1: 2, 2: { 1: 'two' } } }) }]
  expect(membersAfter(later, { version: '3.6.0', flipped: 1 })).toBe('db=a,two=b')
  expect(membersAfter([], { version: '3.6.0', idInDb: '7' })).toBe('snap=a')
})

it('from 3.6 on, refuses a second learner that only the log has', () => {
  const later = [addLearner(2, 'b'), addLearner(3, 'c')]
  expect(() => membersAfter(later, { version: '3.6.0' })).toThrow(/--max-learners/)
})
