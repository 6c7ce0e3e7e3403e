/** Processes on loopback. A lost machine is a process that SIGSTOP has frozen. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { QUORATE } from '../../../src/cli/local/node.js'
import { reservePorts } from '../../../src/cli/local/ports.js'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { createNode } from '../../../src/index.js'
import { Folder } from '../../../src/node/archive/folder.js'
import type { Flags, Site } from './site.js'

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
  const url = join(root, 'archive')
  mkdirSync(url)
  try {
    await script({
      isSimulated: false,
      archive: { url, objects: new Folder(url) },
      reach: {},
      seat(name) {
        const at = 2 * Number(name.slice(1))
        return { client: address(at), peer: address(at + 1), dataDir: join(root, name) }
      },
      serve: (name, flags) => void start(name, 'serve', flags),
      createNode,
      async gateway(flags) {
        await start('gateway', 'gateway', { ...flags, listen: address(0) }).logs('listening')
        return address(0)
      },
      kill: async (name) => void (await running.get(name)!.stop('SIGKILL')),
      lose(name) {
        running.get(name)!.pause()
        return () => running.get(name)!.resume()
      },
      metrics: async (endpoint) => (await fetch(`http://${endpoint}/metrics`)).text(),
    })
  } finally {
    await Promise.all([...running.values()].map((one) => one.stop('SIGKILL')))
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
