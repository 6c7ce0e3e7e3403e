/** Checks what individual members report to health probes and to single-endpoint clients. */
import * as etcd from '../../../client/etcd/methods.js'
import { putRequest } from '../../../client/kv.js'
import { HealthCheckResponse_ServingStatus } from '../../../gen/grpc/health/v1/health.js'
import { DEFAULT_LIMITS } from '../../../node/config.js'
import { PREFACE } from '../../../rpc/http2/frames.js'
import { health } from '../../../rpc/services.js'
import { Code, NOT_EXECUTED, RpcError } from '../../../rpc/status.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster, ROOT } from '../cluster.js'
import type { Member } from '../member.js'
import { write } from './keys.js'

const { SERVING } = HealthCheckResponse_ServingStatus
const QUICK = { timeoutMs: 1_000 }
/** The first bytes that grpc-go sends: the preface and an empty SETTINGS frame. */
const GO_OPENING = Buffer.concat([PREFACE, Buffer.of(0, 0, 0, 4, 0, 0, 0, 0, 0)])
/** The documented time for which a new member without a leader delays client connections. */
const LEADERLESS_MS = 5_000
const WAITED = /etcdserver: (request timed out|no leader)$/

/** Checks one member's status responses, until the faults end or the member leaves the cluster. */
export async function probe(cluster: Cluster, member: Member): Promise<void> {
  const client = cluster.etcd('probe')
  let told = { revision: 0, powerLosses: 0 }
  let seen = null
  while (!cluster.isOver && cluster.members.includes(member)) {
    const { process, powerLosses } = member
    const isNew = process !== seen && process !== null
    seen = process
    // The checks apply only while the same process runs and is not shutting down.
    const isSame = () => member.process === process && !member.isStopping && member.isSupervised
    if (isNew) {
      void connectAsGoDoes(cluster, member, isSame)
      void writeAtOnce(cluster, member, isSame)
      void logInOnceReady(cluster, member, isSame)
    }
    const status = await (isNew && cluster.plan.tokens === null
      ? firstStatus(cluster, member, isSame)
      : attempt(() => client.status(member.endpoint, QUICK)))
    if (!(status instanceof Error) && isSame()) {
      const revision = status.header?.revision ?? 0
      // A power loss may roll the commit mark back by up to a second.
      const least = told.powerLosses === powerLosses ? told.revision : 0
      check(revision >= least, 'never-older', () => `${member.label}: ${revision} after ${least}`)
      told = { revision, powerLosses }
      cluster.history.told(revision)
    }
    for (let n = 0; n < 25 && member.process === process; n++) await cluster.sleep(20)
  }
}

/** Polls a new process to get its very first status response. */
async function firstStatus(cluster: Cluster, { endpoint }: Member, isSame: () => boolean) {
  let channel = cluster.dialFrom('probe')(endpoint)
  for (let ms = 1; ; ms *= 1.1) {
    const status = await attempt(() => channel.unary(etcd.STATUS, {}, QUICK))
    const isOver = !(status instanceof Error) || !isSame() || cluster.isOver
    // A failed channel would back off for too long, so it is replaced.
    if (isOver || channel.state === 'failed') channel.close()
    if (isOver) return status
    if (channel.state === 'closed') channel = cluster.dialFrom('probe')(endpoint)
    await cluster.sleep(Math.min(ms, 100))
  }
}

/** Checks that a member is not ready before its root user exists. */
async function logInOnceReady(cluster: Cluster, member: Member, isSame: () => boolean) {
  if (cluster.plan.tokens === null) return
  const channel = cluster.dialFrom('probe')(member.endpoint)
  const service = { service: 'quorate.v1.Quorate' }
  for (let ms = 10; isSame(); ms = Math.min(100, ms + 1)) {
    await cluster.sleep(ms)
    const ready = await attempt(() => channel.unary(health.check, service, QUICK))
    if (ready instanceof Error || ready.status !== SERVING) continue
    // With authentication enabled, a request without a login is denied.
    const answer = await attempt(() => channel.unary(etcd.STATUS, {}, QUICK))
    const hasNoUser = !(answer instanceof Error) || isNotServed(answer)
    check(!hasNoUser || !isSame(), 'ready', () => `${member.label} is ready without ${ROOT.name}`)
    break
  }
  channel.close()
}

function isNotServed(answer: unknown): boolean {
  return answer instanceof RpcError && answer.trailers[NOT_EXECUTED] === 'yes'
}

/** Connects like etcd's Go client. Resolves with true when the member's SETTINGS arrive. */
export async function acceptsGoClient(cluster: Cluster, member: Member): Promise<boolean> {
  const target = { authority: member.endpoint, tls: null }
  const stream = cluster.networkOf('probe').dial(target, () => stream.write(GO_OPENING))
  const isAccepted = await new Promise<boolean>((resolve) => {
    stream.onData(() => resolve(true))
    stream.onClose(() => resolve(false))
  })
  stream.destroy()
  return isAccepted
}

/** etcd's client uses the first member that accepts a connection, so that member must serve it. */
async function connectAsGoDoes(cluster: Cluster, member: Member, isSame: () => boolean) {
  for (let isAccepted = false; !isAccepted; await cluster.sleep(10)) {
    if (!isSame()) return
    const beganAt = cluster.world.now
    isAccepted = await acceptsGoClient(cluster, member)
    if (isAccepted && cluster.world.now - beganAt > 1_000) cluster.mark('connection-held')
  }
  const ageMs = Math.round(member.process?.now ?? 0)
  check(
    !isSame() || member.node?.status.readiness.leaderChanges !== 0 || ageMs >= LEADERLESS_MS,
    'connectable',
    () => `${member.label} accepts a client ${ageMs} ms after its start, and has known no leader`,
  )
  const channel = cluster.dialFrom('probe')(member.endpoint)
  const status = await attempt(() => channel.unary(etcd.STATUS, {}, QUICK))
  channel.close()
  check(
    !isNotServed(status) || !isSame(),
    'connectable',
    () => `${member.label} accepts a client and cannot serve it: ${String(status)}`,
  )
}

/** Checks that each early write to a new process waits for a leader for its own full timeout. */
async function writeAtOnce(cluster: Cluster, member: Member, isSame: () => boolean) {
  if (cluster.plan.tokens !== null || cluster.plan.load !== 'mixed') return
  const { world } = cluster
  const channel = cluster.dialFrom('probe')(member.endpoint)
  const one = async (): Promise<void> => {
    const sentAt = world.now
    const error = await write(cluster, '/first', (value) =>
      channel.unary(etcd.PUT, putRequest('/first', value), { timeoutMs: 10_000 }),
    )
    if (!(error instanceof RpcError && error.code === Code.UNAVAILABLE)) return
    if (!WAITED.test(error.message) || !isSame() || member.mayEnd) return
    const ms = Math.round(world.now - sentAt)
    check(
      ms >= DEFAULT_LIMITS.commandTimeoutMs - 100,
      'own-deadline',
      () => `${member.label} gives a write up after ${ms} ms: ${error.message}`,
    )
    cluster.mark('write-timed-out')
  }
  const writes: Promise<void>[] = []
  for (let n = 0; n < 8 && (await cluster.pause(300)) && isSame(); n++) writes.push(one())
  await Promise.all(writes)
  channel.close()
}
