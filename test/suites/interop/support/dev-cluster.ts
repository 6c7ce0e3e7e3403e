/** A cluster that `quorate dev` runs, as a user would. It restarts a node that is killed. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MAIN } from '../../../process/support/cluster.js'
import type { Target } from './targets.js'

const READY_MS_MAX = 40_000

/** `dir`: the folder of its files. */
export async function startDev(
  protocol: string,
  nodes: number,
): Promise<Target & { readonly dir: string }> {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-interop-'))
  const flags = ['--protocol', protocol, '--nodes', String(nodes), '--base-port', '0']
  const child = spawn(process.execPath, [MAIN, 'dev', ...flags, '--data-dir', dir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let told = ''
  child.stdout.on('data', (chunk: Buffer) => {
    told += chunk.toString()
    child.emit('told')
  })
  const close = async () => {
    await stop(child)
    await rm(dir, { recursive: true, force: true })
  }
  const signal = AbortSignal.timeout(READY_MS_MAX)
  try {
    while (!told.includes('data in ')) await once(child, 'told', { signal })
    // The banner means that a quorum serves. Tests also call single nodes, and without retries.
    for (const endpoint of endpointsIn(told))
      while (!(await isReady(endpoint, signal))) await sleep(20, null, { signal })
  } catch {
    await close()
    throw new Error(`quorate dev --protocol ${protocol} is not ready: ${told}`)
  }
  return {
    dir,
    endpoints: endpointsIn(told),
    kill: async (i) => process.kill(pidOf(told, `n${i + 1}`), 'SIGKILL') && undefined,
    // Restarted by `quorate dev`, not by the test.
    revive: async () => {},
    close,
  }
}

function endpointsIn(told: string): string[] {
  return [...told.matchAll(/^ {2}n\d+ {2}(\S+) {2}pid \d+$/gm)].map(([, endpoint = '']) => endpoint)
}

function isReady(endpoint: string, signal: AbortSignal): Promise<boolean> {
  return fetch(`http://${endpoint}/readyz`, { signal }).then(
    ({ ok }) => ok,
    () => false,
  )
}

/** The process id in the last line about the node. */
function pidOf(told: string, name: string): number {
  const lines = told.matchAll(new RegExp(`${name}(?: {2}\\S+ {2}| restarted, )pid (\\d+)`, 'g'))
  return Number([...lines].at(-1)?.[1])
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = once(child, 'exit')
  child.kill('SIGTERM')
  await ended
}
