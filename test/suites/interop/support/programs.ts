/** For tests that choose each member's program and flags themselves: etcd, or `bin/etcd`. */
import { resolve } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { LocalCluster, type LocalOptions } from '../../../../src/cli/local/cluster.js'
import { type LocalNode, QUORATE } from '../../../../src/cli/local/node.js'
import { type Ran, startProgram } from './etcdctl.js'

export const BIN_ETCD = resolve(import.meta.dirname, '../../../../bin/etcd')
/** etcd 3.4 has only the second line in its JSON. */
export const READY = /ready to serve client requests|serving client traffic/

/** Returns a cluster in which nothing runs yet. It closes when the test ends. */
export async function stoppedCluster(options: LocalOptions = {}): Promise<LocalCluster> {
  const cluster = await LocalCluster.create({ program: BIN_ETCD, ...options })
  onTestFinished(() => cluster.close())
  return cluster
}

/** Returns the output of a program that has to succeed. */
export async function run(program: string, args: readonly string[], input = ''): Promise<string> {
  const { child, ended } = startProgram(program, args)
  child.stdin?.end(input)
  const { code, stdout, stderr } = await ended
  expect(code, `${program} ${args.join(' ')}: ${stderr}`).toBe(0)
  return stdout
}

export function ctl({ clientUrl }: LocalNode, ...args: string[]): Promise<string> {
  return run('etcdctl', [
    '--endpoints',
    clientUrl,
    '--dial-timeout=10s',
    '--command-timeout=15s',
    ...args,
  ])
}

export function takeOver(...args: string[]): Promise<Ran> {
  return startProgram(QUORATE, ['snapshot', 'take-over', ...args]).ended
}
