import { expect, it } from 'vitest'
import type { Cluster } from '../../../../src/diagnostics/incident/causes.js'
import { leaderTermsIn } from '../../../../src/diagnostics/incident/leader-changes.js'

/** Returns the beginning of a term, from the times at which its leader and a follower recorded it. */
function beginning(ownMs: number, followerMs: number): number | undefined {
  const nodeOf = (id: string, atMs: number) => ({
    id,
    all: () => [{ term: 2, leader: 'n1', atMs }],
  })
  const nodes = [nodeOf('n1', ownMs), nodeOf('n2', followerMs)]
  return leaderTermsIn({ nodes } as unknown as Cluster)[0]?.atMs
}

it("a term begins by its leader's clock, even if a follower's is a little behind", () => {
  expect(beginning(1_000, 1_004)).toBe(1_000)
  expect(beginning(1_000, 996)).toBe(1_000)
})

it("a term begins by a follower's clock if the leader's recording starts later", () => {
  expect(beginning(9_000, 1_000)).toBe(1_000)
})
