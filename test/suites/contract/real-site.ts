/** Processes on loopback. A lost machine is a process that SIGSTOP has frozen. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { QUORATE } from '../../../src/cli/local/node.js'
import { reservePorts } from '../../../src/cli/local/ports.js'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { createNode } from '../../../src/index.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { Relay } from './relay.js'
import type { Flags, Site } from './site.js'

/** The distance from a peer port to its relay's port. */
const RELAY_OFFSET = 10

export async function onRealSite(script: (site: Site) => Promise<void>): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'quorate-contract-'))
  const ports = await reservePorts()
  const address = (at: number) => `127.0.0.1:${ports.from + at}`
  const running = new Map<string, LocalProcess>()
  const start = (name: string, command: string, flags: Flags): LocalProcess => {
    const started = new LocalProcess([process.execPath, QUORATE, command, ...argumentsOf(flags)])
    running.set(name, started)
    return started
  }
  const stop = async (name: string) => void (await running.get(name)!.stop('SIGKILL'))
  const relays = new Map<string, Relay>()
  const offsetOf = (name: string) => 2 * Number(name.slice(1))
  const url = join(root, 'archive')
  mkdirSync(url)
  try {
    await script({
      isSimulated: false,
      archive: { url, objects: new Folder(url) },
      reach: {},
      seat(name) {
        const [client, listenPeer] = [address(offsetOf(name)), address(offsetOf(name) + 1)]
        const peer = relays.get(name)?.address ?? listenPeer
        return { client, peer, listenPeer, dataDir: join(root, name) }
      },
      serve: (name, flags) => void start(name, 'serve', flags),
      createNode,
      async gateway(name, flags) {
        const listen = address(name === 'gateway' ? 0 : 1)
        await start(name, 'gateway', { ...flags, listen }).logs('listening')
        return listen
      },
      stopGateway: stop,
      kill: stop,
      wipe: (name) => rmSync(join(root, name), { recursive: true }),
      async relayPeers(names) {
        for (const name of names) {
          const port = ports.from + offsetOf(name) + 1
          relays.set(name, await Relay.start(port + RELAY_OFFSET, port))
        }
      },
      cut: (name, { direction }) => relays.get(name)!.cut(direction),
      dropConnections: (name) => relays.get(name)!.dropConnections(),
      lose(name) {
        running.get(name)!.pause()
        return () => running.get(name)!.resume()
      },
      metrics: async (endpoint) => (await fetch(`http://${endpoint}/metrics`)).text(),
    })
  } finally {
    await Promise.all([...running.values()].map((one) => one.stop('SIGKILL')))
    for (const relay of relays.values()) relay.close()
    ports.release()
    rmSync(root, { recursive: true, force: true, maxRetries: 3 })
  }
}

function argumentsOf(flags: Flags): string[] {
  return Object.entries(flags).map(([name, value]) => {
    const flag = `--${name.replace(/[A-Z]/g, (capital) => `-${capital.toLowerCase()}`)}`
    return value === true ? flag : `${flag}=${value}`
  })
}
