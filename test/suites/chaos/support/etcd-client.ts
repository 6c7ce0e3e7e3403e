/** Runs etcd's Go client (etcd-client.go) against a cluster, and collects what it reports. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { LocalCluster } from '../../../../src/cli/local/cluster.js'
import { startGateway } from '../../../process/support/cluster.js'
import type { HistoryLine } from './history.js'

export interface Pair {
  readonly key: string
  readonly value: number
  readonly revision: number
  readonly version: number
}

export interface Observations {
  /** An acknowledged write has the revision of its response. */
  readonly operations: (HistoryLine & { readonly revision?: number })[]
  /** The events of each watch, in the order of their arrival. */
  readonly watches: Pair[][]
  /** The keys at the revision of the last write. */
  readonly stored: Pair[]
}

export interface EtcdLoad {
  readonly endpoints: readonly string[]
  readonly callers: number
  readonly watches: number
  readonly deadlineMs: { readonly min: number; readonly max: number }
  readonly pauseMs: number
  readonly putsOnly?: boolean
  readonly seed: number
}

export interface RunningLoad {
  /** Grows while the load runs. */
  readonly observed: Observations
  /** Ends the load on a healthy cluster. Throws if a watch has ended or does not catch up. */
  finish(): Promise<void>
  kill(): void
}

/** The program and its output are kept in `root`. */
export function startEtcdLoad(root: string, load: EtcdLoad): RunningLoad {
  const program = join(root, 'etcd-client')
  execFileSync('go', ['build', '-o', program, join(import.meta.dirname, 'etcd-client.go')], {
    env: { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' },
  })
  const child = spawn(program, [
    `-endpoints=${load.endpoints.join()}`,
    `-callers=${load.callers}`,
    `-watches=${load.watches}`,
    `-deadline-min=${load.deadlineMs.min}ms`,
    `-deadline-max=${load.deadlineMs.max}ms`,
    `-pause=${load.pauseMs}ms`,
    `-puts-only=${load.putsOnly === true}`,
    `-seed=${load.seed}`,
  ])
  const watches = Array.from({ length: load.watches }, (): Pair[] => [])
  const observed: Observations = { operations: [], watches, stored: [] }
  createInterface(child.stdout).on('line', (text) => {
    const line = JSON.parse(text)
    if ('watch' in line) watches[line.watch]?.push(line)
    else if ('storedAt' in line) observed.stored.push(line)
    else observed.operations.push(line)
  })
  let stderr = ''
  child.stderr.on('data', (chunk) => {
    stderr += chunk
  })
  const closed = once(child, 'close')
  return {
    observed,
    async finish() {
      child.stdin.end()
      const [code] = await closed
      writeFileSync(join(root, 'etcd-client.json'), JSON.stringify(observed))
      if (code !== 0) throw new Error(`etcd's client exited with ${code}: ${stderr.slice(-2_000)}`)
    },
    kill: () => child.kill('SIGKILL'),
  }
}

/** Starts a gateway of a PBFT cluster, with the client key of this replica. */
export function gatewayOf(cluster: LocalCluster, name: string): ReturnType<typeof startGateway> {
  return startGateway(cluster.root, cluster.keyFile(`${name}-door`))
}
