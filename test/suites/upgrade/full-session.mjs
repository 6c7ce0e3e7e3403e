// A later response fills a PBFT session before its oldest command is ordered. Both builds reject that command until the
// upgrade is finished, and then execute it. The requests are signed here, because a client sends them in order.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { VERSION } from '../../../dist/base/version.js'
import { dialEndpoint } from '../../../dist/client/dial.js'
import { op, readPbftTrust } from '../../../dist/client/index.js'
import { encodePut, encodeTxn, putRequest } from '../../../dist/client/kv.js'
import { SUBMIT_COMMAND } from '../../../dist/client/methods.js'
import { SESSION_CODEC } from '../../../dist/client/sessions.js'
import { signRequests } from '../../../dist/consensus/authentication/sealed.js'
import { nodeSuite } from '../../../dist/crypto/node.js'
import { decodeAnswer } from '../../../dist/machine/answers.js'
import { MACHINE_LIMITS } from '../../../dist/machine/limits.js'
import {
  command,
  formatsOf,
  pkiFile,
  programOf,
  startAll,
  TIMEOUT_MS,
} from '../../released/clusters.mjs'
import { restartAll, statusesOf, untilWrites } from './rolling.mjs'

const VALUE_BYTES = 2 ** 20
const FILLING = encodeTxn({
  compare: [],
  success: Array(MACHINE_LIMITS.sessionAnswerBytesMax / VALUE_BYTES).fill(op.get('large')),
  failure: [],
})

export async function upgradeFullSession(cluster, { now }) {
  await startAll(cluster)
  await cluster.client.put('large', new Uint8Array(VALUE_BYTES))
  for (const node of cluster.nodes.slice(0, 2)) await node.restart({ program: programOf(now) })
  equal(await submitOvertaken(cluster, 'mixed'), 'Overloaded')
  await checkStores(cluster, [])

  await restartAll(cluster, now)
  await command(cluster, now, 'upgrade', 'finish')
  await untilWrites(cluster, formatsOf(VERSION))
  equal(await submitOvertaken(cluster, 'finished'), 'Ok')
  // The replay of the log must apply the old rule to the first put, and the new one to the second.
  await restartAll(cluster, now)
  await checkStores(cluster, ['put/finished'])
}

/** Submits a put with seq 1 after seq 2 has filled a new session. Returns the type of its response. */
async function submitOvertaken(cluster, name) {
  const keyFile = pkiFile(cluster, 'ann.key')
  const trust = await readPbftTrust({ clusterFile: cluster.clusterFile, keyFile })
  const { clusterId } = trust.cluster
  const identity = { suite: nodeSuite, clusterId, epoch: 0, signer: trust.signer }
  const channel = dialEndpoint(cluster.endpoints[0])
  const submit = async (session, seq, bytes) => {
    const [signed] = signRequests(identity, [{ session, seq, ackedThrough: 0, command: bytes }])
    const request = { command: { ...signed, timeoutMs: 0 } }
    const { answer } = await channel.unary(SUBMIT_COMMAND, request, { timeoutMs: TIMEOUT_MS })
    return decodeAnswer(answer)
  }
  try {
    const { session } = await submit(0, randomInt(1, 2 ** 40), SESSION_CODEC.openCommand)
    equal((await submit(session, 2, FILLING)).type, 'Ok')
    return (await submit(session, 1, encodePut(putRequest(`put/${name}`, '')))).type
  } finally {
    channel.close()
  }
}

async function checkStores(cluster, keys) {
  await cluster.converged()
  for (const { name, pbft } of await statusesOf(cluster)) ok(!pbft.diverged, `${name} diverged`)
  const { kvs } = await cluster.client.range('put/', { prefix: true })
  deepEqual(
    kvs.map(({ key }) => String(Buffer.from(key))),
    keys,
  )
}
