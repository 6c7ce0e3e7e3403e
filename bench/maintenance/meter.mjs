// What the members of a local cluster have sent, written and allocated. Linux.
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const SNAPSHOTS_IDLE_MS = 1_500

const procFile = (node, name) => `/proc/${node.process.child.pid}/${name}`

function numberIn(text, name) {
  const match = new RegExp(`^${name}:?\\s+(\\S+)`, 'm').exec(text)
  if (match === null) throw new Error(`a member does not report ${name}`)
  return Number(match[1])
}

/** Returns the counters of a member's current process. */
export async function countersOf(node) {
  const response = await fetch(`${node.clientUrl}/metrics`, { headers: { connection: 'close' } })
  const metrics = await response.text()
  return {
    index: numberIn(metrics, 'etcd_server_proposals_applied_total'),
    messageBytes: numberIn(metrics, 'quorate_peer_bytes_sent_total'),
    snapshotBytes: numberIn(metrics, 'quorate_peer_snapshot_bytes_sent_total'),
    receivedBytes: numberIn(metrics, 'quorate_peer_bytes_received_total'),
    snapshots: numberIn(metrics, 'etcd_debugging_snap_save_total_duration_seconds_count'),
    leaderChanges: numberIn(metrics, 'etcd_server_leader_changes_seen_total'),
    // Files and sockets. `write_bytes` counts dirtied page cache, which overstates small appends.
    outputBytes: numberIn(readFileSync(procFile(node, 'io'), 'utf8'), 'wchar'),
  }
}

/** Returns a function that gives the growth of each member's counters from now on. */
export async function startCounting(nodes) {
  const before = await Promise.all(nodes.map(countersOf))
  const growth = (counters, i) =>
    Object.fromEntries(Object.entries(counters).map(([key, now]) => [key, now - before[i][key]]))
  return async () => (await Promise.all(nodes.map(countersOf))).map(growth)
}

export function resetPeakMemory(node) {
  writeFileSync(procFile(node, 'clear_refs'), '5')
}

export function peakMemoryOf(node) {
  return 1_024 * numberIn(readFileSync(procFile(node, 'status'), 'utf8'), 'VmHWM')
}

/** Waits until no member's snapshot files change. */
export async function snapshotsWritten(cluster) {
  const sizesIn = (folder) =>
    readdirSync(folder).map(
      (file) => `${file} ${statSync(join(folder, file), { throwIfNoEntry: false })?.size}`,
    )
  const listing = () => cluster.nodes.flatMap((node) => sizesIn(join(node.dataDir, 'snap'))).join()
  for (let before = null; listing() !== before; await sleep(SNAPSHOTS_IDLE_MS)) before = listing()
}
