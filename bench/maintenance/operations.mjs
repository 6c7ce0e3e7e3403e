// The operations of the maintenance benchmark. Each stops a follower, and ends when it has caught up.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { QUORATE } from '../../dist/cli/local/node.js'
import {
  countersOf,
  peakMemoryOf,
  resetPeakMemory,
  snapshotsWritten,
  startCounting,
} from './meter.mjs'
import { SNAPSHOT_ENTRIES, WAIT_MS_MAX, WRITE_INTERVAL_MS } from './workload.mjs'

const RESTART_MS = 20_000
/** Members keep at most the entries since their snapshot, and half an interval before it. */
const KEPT_ENTRIES_MAX = 1.5 * SNAPSHOT_ENTRIES
/** Lets V8 compile the write path, as filling a store does. */
const WARM_UP_WRITES = 100

export const OPERATIONS = {
  restart: { label: `restart of ${RESTART_MS / 1_000} s`, run: restart },
  absence: { label: 'long absence', run: longAbsence },
  replace: { label: 'replacement', run: replace },
}

/** A snapshot falls due in the middle of the absence, which is the expensive case. */
async function restart(cluster, writer) {
  const lead = RESTART_MS / WRITE_INTERVAL_MS / 2
  await snapshotsWritten(cluster)
  await writer.burst(
    ((await entriesToSnapshot(cluster)) - lead + SNAPSHOT_ENTRIES) % SNAPSHOT_ENTRIES,
  )
  return await measure(cluster, writer, async (member) => {
    await sleep(RESTART_MS)
    return { startedAt: start(member) }
  })
}

function longAbsence(cluster, writer) {
  return measure(cluster, writer, async (member) => {
    await writer.burst(KEPT_ENTRIES_MAX)
    await writer.burst(await entriesToSnapshot(cluster))
    await snapshotsWritten(cluster)
    return { startedAt: start(member) }
  })
}

async function replace(cluster, writer) {
  await writer.burst(WARM_UP_WRITES)
  return await measure(cluster, writer, (member) => {
    rmSync(member.dataDir, { recursive: true })
    return (cluster.protocol === 'pbft' ? replaceKey : replaceMember)(cluster, writer, member)
  })
}

async function replaceKey(cluster, writer, member) {
  const [keyFile, changeFile] = ['new.key', 'change.json'].map((file) => join(cluster.root, file))
  const [publicKey] = /[0-9a-f]{64}/.exec(await outputOf(quorate(cluster, ['keygen', keyFile])))
  const command = [
    ...['member', 'replace', member.name, '--public-key', publicKey, '--change-file', changeFile],
    ...['--cluster-file', cluster.clusterFile, '--endpoints', cluster.endpoints.join()],
  ]
  await outputOf(quorate(cluster, command))
  for (const name of cluster.names.filter((one) => one !== member.name))
    await outputOf(
      quorate(cluster, ['member', 'sign', changeFile, '--signing-key', cluster.keyFile(name)]),
    )
  const changePauseMs = await writer.longestDuring(() => outputOf(quorate(cluster, command)))
  return { changePauseMs, startedAt: start(member, ['--signing-key-file', keyFile]) }
}

async function replaceMember(cluster, writer, member) {
  let startedAt
  const changePauseMs = await writer.longestDuring(async () => {
    const command = quorate(cluster, [
      ...['member', 'replace', member.name, '--peer-urls', member.peerUrl],
      ...['--endpoints', cluster.endpoints.join()],
    ])
    const tokenFile = join(cluster.root, 'token')
    writeFileSync(tokenFile, await command.logs(/QUORATE_JOIN_TOKEN=.+"/))
    startedAt = start(member, ['--join-token-file', tokenFile])
    await outputOf(command)
  })
  return { changePauseMs, startedAt }
}

/** `bringBack` gets the stopped member, and returns when it started it, with any results of its own. */
async function measure(cluster, writer, bringBack) {
  await snapshotsWritten(cluster)
  // Over PBFT, this one would be the last to become the primary.
  const member = cluster.nodes.at(cluster.names.indexOf(await cluster.leader()) - 1)
  const peers = cluster.nodes.filter((node) => node !== member)
  for (const peer of peers) resetPeakMemory(peer)
  const counted = await startCounting(peers)
  const stoppedIndex = (await countersOf(member)).index
  let result
  const pauseMs = await writer.longestDuring(async () => {
    await member.stop('SIGTERM')
    const { startedAt, ...own } = await bringBack(member)
    await caughtUp(cluster, member)
    const catchUpMs = performance.now() - startedAt
    const { index, receivedBytes } = await countersOf(member)
    result = { ...own, catchUpMs, receivedBytes, missedEntries: index - stoppedIndex }
    await snapshotsWritten(cluster)
  })
  if (cluster.failures.length > 0) throw new Error(cluster.failures.join('; '))
  const ofPeers = await counted()
  const ofAll = [...ofPeers, await countersOf(member)]
  const total = (key) => ofAll.reduce((sum, counters) => sum + counters[key], 0)
  const highest = (key) => Math.max(...ofPeers.map((counters) => counters[key]))
  const sentBytes = total('messageBytes') + total('snapshotBytes')
  return {
    ...result,
    pauseMs,
    receivedBytes: result.receivedBytes + total('snapshotBytes'),
    sentBytes,
    writtenBytes: total('outputBytes') - sentBytes,
    snapshots: highest('snapshots'),
    leaderChanges: highest('leaderChanges'),
    peakMemoryBytes: Math.max(...cluster.nodes.map(peakMemoryOf)),
  }
}

async function caughtUp(cluster, member) {
  await member.ready(WAIT_MS_MAX)
  const { appliedIndex } = await leaderStatus(cluster)
  await cluster.until(`${member.name} to catch up`, async () =>
    (await cluster.statusOf(member.name))?.appliedIndex >= appliedIndex ? true : null,
  )
}

/** PBFT takes snapshots at multiples of the interval, and Raft counts from its last one. */
async function entriesToSnapshot(cluster) {
  const { appliedIndex, snapshotIndex } = await leaderStatus(cluster)
  const since = appliedIndex - (cluster.protocol === 'pbft' ? 0 : snapshotIndex)
  return SNAPSHOT_ENTRIES - (since % SNAPSHOT_ENTRIES)
}

function leaderStatus(cluster) {
  return cluster.until('a leader', async () => {
    const leader = await cluster.currentLeader()
    return leader && (await cluster.statusOf(leader.name))
  })
}

function start(member, flags = []) {
  member.start({ flags })
  return performance.now()
}

function quorate(cluster, args) {
  return cluster.spawn(process.execPath, [QUORATE, ...args])
}

async function outputOf(command) {
  if ((await command.exited(WAIT_MS_MAX)) !== 0) throw new Error(command.log)
  return command.log
}
