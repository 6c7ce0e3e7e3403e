/** The first start of `bin/etcd` with two of three members (docs/first-start.md). */
import { rmSync } from 'node:fs'
import { expect, it } from 'vitest'
import { present } from '../../src/base/assert.js'
import { Bench, BIN_ETCD, ctl, type Place, QUORATE, READY, run } from './support/members.js'

const ABSENT = 'not every initial member has joined the cluster: start or remove m3'

/** m1 and m2 have formed a cluster, and acknowledged a write. */
async function twoOfThree() {
  const bench = new Bench()
  const places = await bench.places(3)
  const [a, b, c] = [present(places[0]), present(places[1]), present(places[2])]
  const start = ({ flags }: Place, ...more: string[]) => bench.start(BIN_ETCD, [...flags, ...more])
  const [first, second] = [start(a), start(b)]
  await ctl(a, 'put', 'k', 'v')
  return { bench, a, b, c, start, first, second }
}

it('a late member joins, votes, and is refused once it is wiped', async () => {
  const { bench, a, b, c, start, first, second } = await twoOfThree()
  // Users are a feature, which must not wait for the absent member.
  await ctl(a, 'role', 'add', 'r')
  await first.logs(ABSENT)
  expect(await run(QUORATE, ['status', '--endpoints', a.clientUrl])).toContain(ABSENT)

  const asAdded = start(c, '--initial-cluster-state=existing')
  expect(await asAdded.ended).toBe(2)
  expect(asAdded.log()).toContain('start it with --initial-cluster-state new')

  // It needs no flag of its own for this.
  const third = bench.start(QUORATE, ['serve', ...c.flags])
  await third.logs(READY)
  await second.logs('every initial member has joined the cluster"')
  await first.stop()
  await ctl(c, 'put', 'k', 'w')
  expect(await ctl(b, 'get', 'k')).toBe('k\nw\n')

  start(a)
  await third.stop()
  rmSync(c.dataDir, { recursive: true })
  const wiped = start(c)
  expect(await wiped.ended).toBe(7)
  expect(wiped.log()).toContain('this data directory was wiped')
})

it('a member that never starts can be removed', async () => {
  const { a, first } = await twoOfThree()
  await first.logs(ABSENT)
  const [, id = ''] = /^(\w+), \w+, m3,/m.exec(await ctl(a, 'member', 'list')) ?? []
  await ctl(a, 'member', 'remove', id)
  await first.logs('every initial member has joined the cluster"')
})

it('a wiped member and a late one form a second cluster, which the first one refuses', async () => {
  const { a, b, c, start, first, second } = await twoOfThree()
  await Promise.all([first.stop('SIGKILL'), second.stop('SIGKILL')])
  rmSync(b.dataDir, { recursive: true })
  const [, third] = [start(b), start(c)]
  expect(await ctl(c, 'get', 'k')).toBe('')
  const returned = start(a)
  for (const member of [returned, third]) await member.logs('has formed a second cluster')
  expect(await ctl(a, 'get', 'k', '--consistency=s')).toBe('k\nv\n')
})
