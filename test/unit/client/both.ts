/** Each kind of client with a cluster that serves it. All of them end with the test. */
import { onTestFinished } from 'vitest'
import { Client, type ClientOptions, EtcdClient } from '../../../src/client/index.js'
import { Member } from '../server/etcd/member.js'
import { FakeCluster } from './fake-cluster.js'
import { FakePbft } from './fake-pbft.js'

export const KINDS = ['etcd', 'raft', 'pbft'] as const

/** What waits for these timeouts never ends within its test. */
const HOUR_MS = 3_600_000
export const PATIENT = {
  requestTimeoutMs: HOUR_MS,
  commandTimeoutMs: HOUR_MS,
  attemptTimeoutMs: HOUR_MS,
  dialTimeoutMs: HOUR_MS,
}

export function closing<T extends { close(): unknown }>(open: T): T {
  onTestFinished(async () => void (await open.close()))
  return open
}

export async function etcdClients(): Promise<(options?: Partial<ClientOptions>) => EtcdClient> {
  const endpoints = [closing(await new Member().serve()).channel.endpoint]
  return (options) => closing(new EtcdClient({ endpoints, ...PATIENT, ...options }))
}

export async function clientsOf(
  kind: (typeof KINDS)[number],
): Promise<(options?: Partial<ClientOptions>) => Client | EtcdClient> {
  if (kind === 'etcd') return etcdClients()
  const { endpoints } = closing(await (kind === 'raft' ? FakeCluster.start(1) : FakePbft.start()))
  const trust = kind === 'pbft' ? { pbft: {} } : {}
  return (options) => closing(new Client({ endpoints, ...PATIENT, ...trust, ...options }))
}
