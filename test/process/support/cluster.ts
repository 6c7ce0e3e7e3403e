/** Local clusters as tests want them: quick elections, fault injection, and the logs after a failure. */
import { spawn } from 'node:child_process'
import { join, resolve } from 'node:path'
import { onTestFailed } from 'vitest'
import { CLUSTER_FILE } from '../../../src/cli/dev/folder.js'
import { LocalCluster, type LocalOptions } from '../../../src/cli/local/cluster.js'
import { LocalProcess, lastLines, WAIT_MS_MAX } from '../../../src/cli/local/process.js'
import type { StatusResponse } from '../../../src/client/index.js'

export const MAIN = resolve(import.meta.dirname, '../../../bin/quorate.js')

export interface ClusterOptions extends LocalOptions {
  /** The lower bound of the election timeout. */
  readonly electionTimeoutMs?: number
  /**
   * `beforeAll` runs outside a test, where a failure cannot be reported. Default: print the logs when the
   * test fails.
   */
  readonly dumpLogsOnFailure?: boolean
}

/** Starts all nodes and waits for a leader. The caller calls `close` in a `finally`. */
export async function testCluster(options: ClusterOptions = {}): Promise<LocalCluster> {
  const { electionTimeoutMs = 400 } = options
  const flags = [
    ...['--election-timeout', String(electionTimeoutMs)],
    ...['--heartbeat-interval', String(Math.max(20, Math.round(electionTimeoutMs / 10)))],
    '--enable-fault-injection',
    ...(options.flags ?? []),
  ]
  const cluster = await LocalCluster.start({ ...options, flags })
  if (options.dumpLogsOnFailure !== false) onTestFailed(() => dumpLogs(cluster))
  await cluster.leader()
  return cluster
}

export function dumpLogs({ nodes }: LocalCluster): void {
  for (const { name, log } of nodes) console.error(`---- ${name} ----\n${lastLines(log, 60)}`)
}

/** 0 if the node did not count anything under this name, or did not answer. */
export function counterOf(status: StatusResponse | null, name: string): number {
  return status?.counters.find((one) => one.name === name)?.value ?? 0
}

export interface RunningGateway {
  readonly endpoint: string
  close(): Promise<void>
}

/** Runs `quorate gateway` over the cluster in this folder; resolves once f+1 replicas have answered it. */
export async function startGateway(
  root: string,
  keyFile: string,
  moreFlags: readonly string[] = [],
): Promise<RunningGateway> {
  const files = ['--cluster-file', join(root, CLUSTER_FILE), '--signing-key-file', keyFile]
  // The timeout that the clients of these tests have: the machine may be busy.
  const flags = ['--listen', '127.0.0.1:0', '--command-timeout', '20s']
  const gateway = new LocalProcess([
    process.execPath,
    MAIN,
    'gateway',
    ...files,
    ...flags,
    ...moreFlags,
  ])
  const close = async () => {
    await gateway.stop('SIGTERM')
  }
  try {
    const line = await gateway.logs(/^.*ready to serve client requests.*\n/m)
    return { endpoint: JSON.parse(line).client, close }
  } catch (error) {
    await close()
    throw error
  }
}

export interface Ran {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs the command line in a process of its own. */
export function quorate(
  args: readonly string[],
  options: {
    readonly input?: string
    readonly cwd?: string
    readonly timeoutMs?: number
    readonly env?: NodeJS.ProcessEnv
  } = {},
): Promise<Ran> {
  return new Promise((done) => {
    const child = spawn(process.execPath, [MAIN, ...args], {
      stdio: ['pipe', 'pipe', 'pipe'],
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
    })
    let stdout = ''
    let stderr = ''
    child.stdout.on('data', (chunk: Buffer) => {
      stdout += chunk.toString()
    })
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString()
    })
    const limit = setTimeout(() => child.kill('SIGKILL'), options.timeoutMs ?? WAIT_MS_MAX)
    child.on('close', (code) => {
      clearTimeout(limit)
      done({ code, stdout, stderr })
    })
    child.stdin.on('error', () => {})
    child.stdin.end(options.input ?? '')
  })
}
