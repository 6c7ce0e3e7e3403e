/** Members that remember their archive, in simulated time. */
import { expect, it } from 'vitest'
import '../../../../src/node/archive/archiver.js'
import { BUCKET_URL, SimBucket } from '../../../../src/self-test/nodes/archive/bucket.js'
import { runNodes } from '../../../../src/self-test/nodes/run.js'
import { simulated } from './simulated.js'

it.for([
  ['raft', 3],
  ['pbft', 4],
] as const)(
  '%s: members report a bucket that has become empty, or is left out',
  { tags: ['slow'] },
  ([protocol, count]) =>
    simulated({ protocol, members: count }, async (cluster) => {
      cluster.healedAt = 0
      const numbers = Array.from({ length: count }, (_, at) => at + 1)
      const members = numbers.map((n) => cluster.newMember(n, numbers))
      const bucket = new SimBucket(cluster.runtime)
      const location = { type: 'Folder', url: BUCKET_URL } as const
      const reporting = (text: string) =>
        members.filter(({ node }) =>
          node?.status.problems.list().some(({ what }) => what.includes(text)),
        )
      for (const member of members) {
        member.config = {
          ...member.config,
          archive: { location, keepMs: 600_000, backupIntervalMs: null },
        }
        member.archiveOf = (process) => bucket.of(process)
        member.start()
      }
      await cluster.until('all have seen a backup', () =>
        members.every(({ node }) => node?.data.archiveRecord.isFilled),
      )
      expect(reporting('archive')).toHaveLength(0)

      for (const member of members) member.kill('process')
      bucket.objects.clear()
      for (const member of members) member.start()
      await cluster.until('it is reported', () => reporting('has become empty').length > 0)
      await cluster.until('it begins anew', () => bucket.objects.size > 1)

      for (const member of members) {
        const { archive: _, ...config } = member.config
        member.kill('process')
        member.config = config
        member.start()
      }
      await cluster.until('all report it', () => reporting('sends no changes').length === count)
    }),
)

it('a new leader reports a lag until the archive has a backup', { tags: ['slow'] }, () =>
  simulated({ protocol: 'raft', members: 1 }, async (cluster) => {
    cluster.healedAt = 0
    const member = cluster.newMember(1, [1])
    const bucket = new SimBucket(cluster.runtime)
    bucket.latencyMs = 50
    const location = { type: 'Folder', url: BUCKET_URL } as const
    member.config = {
      ...member.config,
      archive: { location, keepMs: 600_000, backupIntervalMs: null },
    }
    member.archiveOf = (process) => bucket.of(process)
    member.start()
    const isCurrent = () => {
      const status = member.node?.data.archiver?.status()
      return status?.isSending === true && status.behindMs === 0
    }
    await cluster.until('it reports no lag', isCurrent, 0.25)
    expect([...bucket.objects.keys()].join()).toContain('backups/')
  }),
)

it("a copy reports its own branch, and not its original's", { tags: ['slow'] }, async () => {
  const mode = { protocol: 'raft', forMs: 30_000, faults: ['second-writer'] } as const
  const { failure } = await runNodes({ ...mode, seed: 118000267 })
  expect(failure).toBeNull()
})
