/**
 * Puts of etcd's Go client reach their deadline while the followers are frozen, and commit afterwards. The client
 * resends a Put after some errors, so a server that chooses its error badly applies the Put twice. Random faults
 * rarely find that: it can take a thousand such Puts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { SEED } from './support/budget.js'
import { gatewayOf, startEtcdLoad } from './support/etcd-client.js'
import { judgeWrites } from './support/writes.js'

/** How many Puts must have been applied although their caller got no response. */
const LATE_PUTS = 10_000
const DEADLINE_MS = 200
const FROZEN_MS = 450
const RUNNING_MS = 250
const SCENE_MS_MAX = 600_000

// The followers must not start an election when they resume.
const flags = ['--election-timeout', '3000']

async function leaderOf(cluster) {
  const leads = async ({ clientUrl }) => {
    const url = `${clientUrl}/v3/maintenance/status`
    const { header, leader } = await (await fetch(url, { method: 'POST', body: '{}' })).json()
    return header !== undefined && header.member_id === leader
  }
  return await cluster.until('a leader', async () => {
    const all = await Promise.all(cluster.nodes.map(leads))
    return cluster.nodes[all.indexOf(true)] ?? null
  })
}

function latePuts({ operations, watches: [events] }) {
  const applied = new Set(events.map(({ key }) => key))
  return operations.filter(({ type, key }) => type === 'info' && applied.has(key)).length
}

it.for([
  ['Raft', { protocol: 'raft', flags }],
  ["PBFT's gateway", { protocol: 'pbft' }],
  ['etcd', { program: 'etcd', flags }],
])(
  'a Put that passes its deadline is applied at most once: %s',
  { timeout: SCENE_MS_MAX + 180_000 },
  async ([name, options]) => {
    const cluster = await LocalCluster.start(options)
    onTestFinished(() => cluster.close())
    const leader = await leaderOf(cluster)
    const gateway = cluster.protocol === 'pbft' ? await gatewayOf(cluster, 'n1') : null
    onTestFinished(() => gateway?.close())
    const { endpoint } = gateway ?? leader
    const load = startEtcdLoad(cluster.root, {
      // With several endpoints, the client's first retry has no pause.
      endpoints: [endpoint, endpoint, endpoint],
      callers: 200,
      watches: 1,
      deadlineMs: { min: DEADLINE_MS, max: DEADLINE_MS },
      pauseMs: DEADLINE_MS / 2,
      putsOnly: true,
      seed: SEED,
    })
    onTestFinished(load.kill)
    const followers = cluster.nodes.filter((node) => node !== leader)
    const end = performance.now() + SCENE_MS_MAX
    while (latePuts(load.observed) < LATE_PUTS && performance.now() < end) {
      await sleep(RUNNING_MS)
      for (const { process } of followers) process.pause()
      await sleep(FROZEN_MS)
      for (const { process } of followers) process.resume()
    }
    await load.finish()
    const late = latePuts(load.observed)
    console.log(`${name}: ${load.observed.stored.length} keys, ${late} of them without a response`)
    expect(judgeWrites(load.observed)).toEqual([])
    expect(late).toBeGreaterThanOrEqual(LATE_PUTS)
  },
)
