// Tests a running cluster from outside, with only a gRPC library and the files in proto/. It cuts the
// leader off, checks that only the majority commits, heals the partition, and compares the nodes.
//
//   node partition-test.ts [--proto FOLDER] [ENDPOINT]
//
// It needs Node 22.18 or later, @grpc/grpc-js and @grpc/proto-loader. The cluster is that of `quorate dev`,
// with either protocol. docs/reference/grpc.md says how to run it in your own project.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js'
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader'

interface Member {
  readonly name: string
  readonly client: Client
}

/** The fields of StatusResponse that the test reads. */
interface Status {
  readonly name: string
  readonly protocol: string
  readonly leader: string
  readonly appliedIndex: number
  readonly stateHash: string
  readonly peers: readonly { name: string; clientEndpoint?: string }[]
}

const CALL_MS = 3_000
const STEP_MS = 60_000
/** What a node answers if it does not lead, or reaches no quorum. */
const NO_QUORUM = [
  status.FAILED_PRECONDITION,
  status.UNAVAILABLE,
  status.UNKNOWN,
  status.DEADLINE_EXCEEDED,
]

const { values, positionals } = parseArgs({
  options: { proto: { type: 'string' } },
  allowPositionals: true,
})
const folder =
  values.proto ?? fileURLToPath(new URL('proto', import.meta.resolve('quorate/package.json')))
const api = loadSync('quorate/v1/quorate.proto', {
  includeDirs: [folder],
  longs: Number,
  defaults: true,
})

function call<T>(client: Client, name: string, request: object): Promise<T> {
  const [service, rpc = ''] = name.split('/')
  const method = (api[`quorate.v1.${service}`] as ServiceDefinition)[rpc]
  assert(method, `no method ${name}`)
  const { path, requestSerialize: encode, responseDeserialize: decode } = method
  const options = { deadline: Date.now() + CALL_MS }
  return new Promise((resolve, reject) =>
    client.makeUnaryRequest(path, encode, decode, request, options, (error, response) =>
      error ? reject(error) : resolve(response as T),
    ),
  )
}

const connect = (endpoint: string) => new Client(endpoint, credentials.createInsecure())
const statusOf = (client: Client) => call<Status>(client, 'Quorate/Status', {})

/** Returns the response, or the error of a node that cannot commit now. Throws any other error. */
function submit({ client }: Member, request: object) {
  return call<{ get?: { found: boolean; value?: string } }>(
    client,
    'Quorate/SubmitCommand',
    request,
  ).catch((error: ServiceError) => {
    if (NO_QUORUM.includes(error.code)) return error
    throw error
  })
}

/** The partition ends by itself, should this script be killed. */
function block({ client }: Member, peers: readonly Member[]): Promise<unknown> {
  const request = { blockedNodeIds: peers.map(({ name }) => name), ttlMs: 5 * STEP_MS }
  return call(client, 'FaultInjection/SetPartition', request)
}

/** Repeats a step until it returns something. */
async function until<T>(what: string, step: () => Promise<T | undefined>): Promise<T> {
  for (const end = Date.now() + STEP_MS; Date.now() < end; await sleep(100)) {
    const result = await step()
    if (result !== undefined) return result
  }
  throw new Error(`timed out waiting for ${what}`)
}

/** Sends a command to the members in turn. That is safe only if it may be executed twice. */
function commit(members: readonly Member[], request: object) {
  return until('a commit', async () => {
    for (const member of members) {
      const response = await submit(member, request)
      if (!(response instanceof Error)) return response
    }
    return undefined
  })
}

/** A Raft follower names the leader when it rejects a command. PBFT's backups accept commands. */
function findLeader(members: readonly Member[]): Promise<Member> {
  return until('a leader', async () => {
    for (const member of members) {
      const response = await submit(member, { get: { key: 'partition-test' } })
      const isRejected = response instanceof Error
      if (!isRejected && protocol === 'raft') continue
      const name = isRejected
        ? response.metadata.get('quorate-leader-name')[0]
        : (await statusOf(member.client)).leader
      const leader = members.find((one) => one.name === name)
      if (leader === undefined) continue
      if (isRejected) console.log(`${member.name} rejects a command: ${response.details}`)
      else console.log(`${member.name} reports that ${name} is the primary`)
      return leader
    }
    return undefined
  })
}

const first = connect(positionals[0] ?? '127.0.0.1:2379')
const { name, protocol, peers } = await until('the addresses of all nodes', async () => {
  const report = await statusOf(first)
  return report.leader && report.peers.every((peer) => peer.clientEndpoint) ? report : undefined
})
assert(peers.length >= 2, 'the test needs at least three nodes')
const all: Member[] = [
  { name, client: first },
  ...peers.map(({ name, clientEndpoint = '' }) => ({ name, client: connect(clientEndpoint) })),
]
const key = `partition-test/${randomUUID()}`
const minorityKey = `${key}/minority`

const leader = await findLeader(all)
const majority = all.filter((member) => member !== leader)
await commit([leader, ...majority], { put: { key, value: 'before' } })
console.log(`${all.length} nodes on ${protocol} commit a write`)

try {
  // A node drops only what it sends, so both sides get a list.
  await block(leader, majority)
  for (const member of majority) await block(member, [leader])
  const alone = await submit(leader, { put: { key: minorityKey, value: 'alone' } })
  assert(alone instanceof Error, `${leader.name} has committed without a quorum`)
  console.log(`${leader.name} is cut off, and cannot commit: ${status[alone.code]}`)

  await commit(majority, { put: { key, value: 'during' } })
  const next = await findLeader(majority)
  assert.equal((await commit(majority, { get: { key: minorityKey } })).get?.found, false)
  assert(
    (await submit(leader, { get: { key } })) instanceof Error,
    'the minority has served a read',
  )
  console.log(`the majority commits under ${next.name}, without the write to ${leader.name}`)
} finally {
  await Promise.all(all.map((member) => block(member, [])))
}

// The write that timed out has an unknown outcome. It may still be executed, but then on all nodes.
const state = await until('equal states', async () => {
  const reports = await Promise.all(all.map(({ client }) => statusOf(client)))
  const states = reports.map((one) => `entry ${one.appliedIndex}, state hash ${one.stateHash}`)
  return new Set(states).size === 1 ? states[0] : undefined
})
assert.equal((await commit([leader, ...majority], { get: { key } })).get?.value, 'during')
console.log(`healed: all ${all.length} nodes are at ${state}`)
for (const { client } of all) client.close()
