/** The first start of `bin/etcd` with two of three members (docs/reference/membership.md). */
import { rmSync } from 'node:fs'
import { expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { QUORATE } from '../../../src/cli/local/node.js'
import { ctl, READY, run, stoppedCluster } from './support/programs.js'

const ABSENT = 'a majority has formed it without n3. Next: start or remove n3'

/** n1 and n2 have formed a cluster, and acknowledged a write. */
async function twoOfThree() {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const [a, b, c] = [present(nodes[0]), present(nodes[1]), present(nodes[2])]
  const [first, second] = [a.start(), b.start()]
  await ctl(a, 'put', 'k', 'v')
  return { a, b, c, first, second }
}

it('a late member joins, votes, and is refused once it is wiped', async () => {
  const { a, b, c, first, second } = await twoOfThree()
  // Users are a feature, which must not wait for the absent member.
  await ctl(a, 'role', 'add', 'r')
  await first.logs(ABSENT)
  expect(await run(QUORATE, ['status', '--endpoints', a.clientUrl])).toMatch(
    /cause: +a majority has formed it without n3\n +next: +start or remove n3/,
  )

  // It needs no flag of its own for this.
  const third = c.start({ program: QUORATE })
  await third.logs(READY)
  await second.logs('every initial member has joined the cluster"')
  await first.stop('SIGTERM')
  await ctl(c, 'put', 'k', 'w')
  expect(await ctl(b, 'get', 'k')).toBe('k\nw\n')

  a.start()
  await third.stop('SIGTERM')
  rmSync(c.dataDir, { recursive: true })
  const wiped = c.start()
  expect(await wiped.ended).toBe(7)
  expect(wiped.log).toContain('this data directory was wiped')
})

it('a late member also joins with the state `existing`, but not once it is wiped', async () => {
  const { a, b, c, first } = await twoOfThree()
  const flags = ['--initial-cluster-state=existing']
  await c.start({ flags }).logs(READY)
  await c.process.stop('SIGTERM')
  await c.start({ flags }).logs(READY)
  await first.stop('SIGTERM')
  await ctl(c, 'put', 'k', 'w')
  expect(await ctl(b, 'get', 'k')).toBe('k\nw\n')

  await a.start().logs(READY)
  await c.process.stop('SIGTERM')
  rmSync(c.dataDir, { recursive: true })
  expect(await c.start({ flags }).ended).toBe(2)
})

it('a member that never starts can be removed', async () => {
  const { a, first } = await twoOfThree()
  await first.logs(ABSENT)
  const [, id = ''] = /^(\w+), \w+, n3,/m.exec(await ctl(a, 'member', 'list')) ?? []
  await ctl(a, 'member', 'remove', id)
  await first.logs('every initial member has joined the cluster"')
})

it('a wiped member and a late one form a second cluster, which the first one refuses', async () => {
  const { a, b, c, first, second } = await twoOfThree()
  await Promise.all([first.stop('SIGKILL'), second.stop('SIGKILL')])
  rmSync(b.dataDir, { recursive: true })
  const [, third] = [b.start(), c.start()]
  expect(await ctl(c, 'get', 'k')).toBe('')
  const returned = a.start()
  for (const member of [returned, third]) await member.logs('has formed a second cluster')
  expect(await ctl(a, 'get', 'k', '--consistency=s')).toBe('k\nv\n')
})
