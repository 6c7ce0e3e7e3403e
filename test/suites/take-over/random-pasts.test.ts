/** Clusters of etcd with a random past are taken over by the steps of docs/moving-from-etcd.md. */
import { readdirSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { chance, pick, seededRandom } from '../../../src/base/random.js'
import { BIN_ETCD, READY, stoppedCluster, takeOver } from '../interop/support/programs.js'
import { b64, EtcdCluster, type Member } from './etcd-cluster.js'
import { NO_SPACE, Past } from './past.js'

const { TAKE_OVER_SEED = '1', TAKE_OVER_SEEDS = '30' } = process.env
const SEEDS = Array.from({ length: Number(TAKE_OVER_SEEDS) }, (_, i) => Number(TAKE_OVER_SEED) + i)

/** Returns the voter with the newest log and what its dry run has printed, or a refusal. */
async function choose({
  voters,
}: EtcdCluster): Promise<{ member: Member; stdout: string } | string> {
  const found = []
  for (const member of voters) {
    const { code, stdout, stderr } = await takeOver(member.node.dataDir, '--dry-run')
    expect(readdirSync(member.node.dataDir)).toEqual(['member'])
    if (code !== 0) return `exit code ${code}: ${stderr}`
    const [, term, index] = present(/term (\d+), index (\d+)/.exec(stdout))
    found.push({ member, stdout, term: Number(term), index: Number(index) })
  }
  return present(found.sort((a, b) => b.term - a.term || b.index - a.index)[0])
}

it.each(SEEDS)('seed %d keeps members, keys, revisions, leases and rights', async (seed) => {
  await takeOverAfter(seed, false)
})

it('a disputed request that only the log has is refused, and the advice works', async () => {
  expect(await takeOverAfter(present(SEEDS[0]), true)).toContain('refused')
})

/** Returns what has happened. `endsInDispute` forces an end that few seeds reach. */
async function takeOverAfter(seed: number, endsInDispute: boolean): Promise<string[]> {
  const random = seededRandom(seed)
  const etcd = new EtcdCluster(await stoppedCluster({ nodes: 13 }), [
    ...['--bcrypt-cost=4', '--strict-reconfig-check=false', '--initial-cluster-token=past'],
    ...['--heartbeat-interval=50', '--election-timeout=500'],
    `--snapshot-count=${pick(random, [10, 40, 100_000])}`,
    // After a kill, much is then only in the log.
    ...(chance(random, 0.6) ? ['--backend-batch-interval=1h'] : []),
    ...(endsInDispute ? ['--backend-batch-interval=1h', '--snapshot-count=100000'] : []),
  ])
  const signal = endsInDispute ? 'SIGKILL' : pick(random, ['SIGTERM', 'SIGKILL'] as const)
  const past = new Past(etcd, random)
  onTestFinished(() => console.log(`seed ${seed}: ${past.events.join(' ')}`))
  await past.play()
  if (endsInDispute) await past.dispute()
  let facts = await etcd.facts()
  await etcd.stop(signal)
  past.events.push(signal)

  let chosen = await choose(etcd)
  if (typeof chosen === 'string' && signal === 'SIGKILL') {
    expect(chosen).toMatch(
      /^exit code 7: .* cannot be executed: .* Start etcd again, write or delete a key/,
    )
    past.events.push('refused')
    await etcd.run(etcd.members)
    await etcd.must('maintenance/alarm', { action: 'DEACTIVATE', ...NO_SPACE })
    await etcd.must('kv/put', { key: b64('any') })
    facts = await etcd.facts()
    await etcd.stop('SIGTERM')
    chosen = await choose(etcd)
  }
  if (typeof chosen === 'string') throw new Error(`refused after a clean stop, with ${chosen}`)

  const first = chosen.member
  const { code, stdout } = await takeOver(first.node.dataDir)
  expect([code, stdout]).toEqual([0, chosen.stdout.replace(/^Nothing was written.*\n/m, '')])
  const flagsAfter = (words: string) =>
    present(new RegExp(`^${words} (.*)`, 'm').exec(stdout)?.[1]).split(' ')
  const start = async (member: Member) => {
    const flags = [...flagsAfter(`Start ${member.node.name} with`), ...flagsAfter('Give each')]
    etcd.start(member, flags, BIN_ETCD)
    await member.node.process.logs(READY)
  }
  const others = etcd.members.filter((member) => member !== first)
  await start(first)
  await Promise.all(others.map(start))
  // A member that has joined answers, if there is one.
  etcd.members = [...others, first]
  expect(await etcd.facts()).toEqual(facts)
  await etcd.must('kv/put', { key: b64('to Quorate') })
  if (past.unstarted !== null) {
    const { node, peerUrl } = past.unstarted
    const cluster = `${flagsAfter('Give each').join('=')},${node.name}=${peerUrl}`
    etcd.start(past.unstarted, [cluster, '--initial-cluster-state=existing'], BIN_ETCD)
    await node.process.logs(READY)
  }

  await etcd.stop(signal)
  const { dataDir } = pick(random, etcd.members).node
  expect((await takeOver(dataDir, '--undo')).code).toBe(0)
  expect(readdirSync(dataDir).sort()).toEqual(['member', expect.stringMatching(/^quorate-undone-/)])
  return past.events
}
