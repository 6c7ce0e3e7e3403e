/**
 * Processes that share a member's data directory, as with `openTables({ dataDir })`. One of them,
 * the holder, runs the node, and the others use its client port. When it exits, another takes over.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { EtcdClient } from '../../../client/etcd/client.js'
import { localClient } from '../../../node/embedded/local-client.js'
import type { Node } from '../../../node/node.js'
import { batchReaderOf } from '../../../node/shared/batch-reader.js'
import { checkpointAndStop, untilStopped } from '../../../node/shared/holder.js'
import { connect } from '../../../rpc/channel.js'
import { Database } from '../../../tables/database.js'
import type { HolderStore } from '../../../tables/store/holder-store.js'
import { type Connection, ConnectionManager } from '../../../tables/store/opener.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { SimProcess } from '../runtime.js'
import { LAYOUT, type TablesService } from './service.js'
import { kill, optionsOf } from './sources.js'

const PROCESSES = 2
const POLL_INTERVAL_MS = 20

/** Restarts the processes, and stops or suspends the one with the node, until the faults end. */
export async function shareDataDirectory(
  cluster: Cluster,
  member: Member,
  service: TablesService,
): Promise<void> {
  const { world, plan } = cluster
  /** Each process with its SIGTERM handler. */
  const processes = new Map<SimProcess, () => void>()
  let { powerLosses } = member
  do {
    for (const process of processes.keys()) {
      if (member.powerLosses > powerLosses) kill(cluster, process)
      if (!process.isAlive) processes.delete(process)
    }
    powerLosses = member.powerLosses
    if (processes.size < PROCESSES && !cluster.network.off.has(member.machine))
      processes.set(...start(cluster, member, service))
    const { process, node } = member
    if (process === null || node === null || member.isStopping || !world.chance(0.05)) continue
    const fault = cluster.one('kill', 'stop', 'suspend')
    if (!plan.faults.includes(fault)) continue
    world.tell(() => `fault: ${fault} at the holder of ${member.label}`)
    const onSignal = processes.get(process)
    if (fault === 'kill') member.kill('process')
    else if (fault === 'suspend') process.suspend(world.int(10, 5_000))
    else if (onSignal === undefined) member.stop()
    else process.after(0, onSignal)
  } while (await cluster.pause(100))
}

function start(cluster: Cluster, member: Member, service: TablesService): [SimProcess, () => void] {
  const process = new SimProcess(cluster.runtime)
  const place = { connect: () => connectTo(cluster, member, process) }
  const opener = new ConnectionManager(place, cluster.runtime.fail)
  let close = (): void => {}
  process.after(0, () => {
    const db = new Database(opener, LAYOUT, optionsOf(cluster), () => Date.now())
    close = () => void opener.close(db.close())
    service.serve(db, process)
  })
  return [process, () => close()]
}

async function connectTo(
  cluster: Cluster,
  member: Member,
  process: SimProcess,
): Promise<Connection | null> {
  // A process that has just exited with its node still runs to the end of the current event.
  if (!process.isAlive) return null
  if (member.process === null && member.isSupervised && !cluster.network.off.has(member.machine)) {
    cluster.mark('taken-over')
    member.start(process)
    while (member.node === null) await sleep(POLL_INTERVAL_MS)
  }
  const { node } = member
  if (node === null || node.life.hasEnded) return null
  if (member.process === process) {
    const close = (): Promise<void> => {
      cluster.mark('holder-closed')
      member.isStopping = true
      return checkpointAndStop(node)
    }
    return { isHolder: true, newClient: () => localClient(node), ended: untilStopped(node), close }
  }
  const network = cluster.network.of(member.machine, process)
  const options = {
    ...cluster.clientOptions('c1'),
    endpoints: [member.endpoint],
    dial: (endpoint: string) => connect(endpoint, {}, { network }),
    attemptTimeoutMs: Number.POSITIVE_INFINITY,
  }
  let isOpen = true
  const follow = async (): Promise<void> => {
    while (isOpen && member.node === node) await sleep(POLL_INTERVAL_MS)
  }
  const close = async (): Promise<void> => {
    isOpen = false
  }
  const [newClient, ended] = [() => new EtcdClient(options), follow()]
  const holderStore = member.process && storeOf(cluster, node, member.process, process, ended)
  return { isHolder: false, newClient, holderStore, ended, close }
}

/** Passes batches of reads from the caller's process to the node's, in place of the Unix socket. */
function storeOf(
  cluster: Cluster,
  node: Node,
  holder: SimProcess,
  caller: SimProcess,
  ended: Promise<void>,
): HolderStore {
  const reader = batchReaderOf(node)
  return {
    read: (batch) =>
      new Promise((resolve) => {
        void ended.then(() => resolve(null))
        holder.after(cluster.world.int(0, 2), async () => {
          const answer = await reader.read(batch)
          if (answer !== null) cluster.mark('read-by-holder')
          caller.after(cluster.world.int(0, 2), () => resolve(answer))
        })
      }),
  }
}
