// A local cluster whose members reach each other only through their uplinks. Client ports are not limited. Linux.
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { EXEC_ARGV, TUNABLES } from '../../dist/cli/dev/child.js'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { SYSTEMS } from './matrix.mjs'
import { Uplink } from './uplink.mjs'

const HOST = '127.0.0.1'

/** The members and their proxies run until this process exits. */
export async function startCluster({ system, program, mbit, rttMs }) {
  const { protocol, nodes } = SYSTEMS[system]
  const cluster = await LocalCluster.create({
    protocol,
    nodes,
    program,
    execArgv: EXEC_ARGV,
    env: TUNABLES,
    // Otherwise snapshots of the growing history would take the CPU.
    flags: ['--auto-compaction-retention', '2s'],
  })
  const uplinks = new Map(cluster.nodes.map((node) => [node, new Uplink({ mbit, rttMs })]))
  const urls = await Promise.all(cluster.nodes.map((node) => startProxy(node, uplinks)))
  const members = cluster.names.map((name, i) => `${name}=${urls[i]}`).join()
  for (const [i, node] of cluster.nodes.entries())
    node.start({ flags: ['--initial-cluster', members, '--initial-advertise-peer-urls', urls[i]] })
  await Promise.all(cluster.nodes.map((node) => node.ready()))
  const sentBytes = () => [...uplinks.values()].reduce((sum, one) => sum + one.sentBytes, 0)
  return { cluster, sentBytes }
}

/** Both directions are limited: etcd's leader sends entries over connections that its followers dial. */
async function startProxy(target, uplinks) {
  const server = createServer({ noDelay: true }, (inbound) => {
    const dialer = dialerOf(inbound, [...uplinks.keys()])
    if (dialer === undefined) return void inbound.destroy()
    const outbound = connect({ host: HOST, port: target.peerPort, noDelay: true })
    for (const socket of [inbound, outbound]) socket.on('error', () => {})
    uplinks.get(dialer).carry(inbound, outbound)
    uplinks.get(target).carry(outbound, inbound)
  })
  await once(server.listen(0, HOST), 'listening')
  return `http://${HOST}:${server.address().port}`
}

/** Returns the member that owns the other end. etcd needs one URL for each member, so the port cannot identify it. */
function dialerOf({ remotePort = 0, localPort = 0 }, nodes) {
  const hex = (port) => port.toString(16).padStart(4, '0')
  const row = new RegExp(`:${hex(remotePort)} \\w+:${hex(localPort)}(?: +\\S+){6} +(\\d+)`, 'i')
  const socket = `socket:[${row.exec(readFileSync('/proc/net/tcp', 'utf8'))?.[1]}]`
  return nodes.find((node) => node.alive && openFiles(node.process.child.pid).includes(socket))
}

function openFiles(pid) {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`)
    } catch (error) {
      if (error.code === 'ENOENT') return []
      throw error
    }
  })
}
