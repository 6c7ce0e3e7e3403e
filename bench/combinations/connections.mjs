// The calls of the benchmark, for each interface that Node drives. Reads and events return the sizes of their values.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import { createSecureContext } from 'node:tls'
import { Client, compare, EtcdClient, op, prefixEnd } from '../../dist/client/index.js'

const TIMEOUT_MS = 60_000

/** Each function opens connection number `i` to a cluster. The connections are spread over its nodes. */
export const CONNECT = {
  json: connectJson,
  EtcdClient: connectEtcdClient,
  Client: (access) => (access.isEtcd ? connectEtcdClient(access, 0) : connectClient(access)),
}

function connectEtcdClient({ endpoints, tls, user }, i) {
  const own = [endpoints[i % endpoints.length]]
  const client = new EtcdClient({ endpoints: own, tls, user, requestTimeoutMs: TIMEOUT_MS })
  const sessions = []
  return {
    ...keyValueCalls(client, ({ compare, success, failure }) =>
      client
        .txn()
        .if(...compare)
        .success(...success)
        .failure(...failure)
        .commit(),
    ),
    renew: async (id) => Number((await client.keepAliveOnce(id)).TTL),
    async lockAndUnlock(name, caller) {
      sessions[caller] ??= await client.lease(3_600, { keepAlive: false })
      await (await client.lock(name, { lease: sessions[caller] })).release()
    },
    async watch(key, onEvents, onError) {
      const watch = client.watch(key, { prefix: true })
      await watch.created
      const read = async () => {
        for await (const { events } of watch) onEvents(events.map(({ kv }) => kv.value.length))
      }
      read().catch(onError)
    },
  }
}

/** A Client always calls the leader. */
function connectClient({ endpoints, tls, user }) {
  const client = new Client({ endpoints, tls, user, commandTimeoutMs: TIMEOUT_MS })
  return keyValueCalls(client, (request) => client.txn(request))
}

function keyValueCalls(client, commit) {
  return {
    put: (key, value) => client.put(key, value),
    range: async (key, prefix) =>
      (await client.range(key, { prefix })).kvs.map(({ value }) => value.length),
    update: async (key, value, revision) =>
      revisionOf(
        await commit({
          compare: [compare.modRevision(key, '=', revision)],
          success: [op.put(key, value)],
          failure: [op.get(key)],
        }),
      ),
    close: () => client.close(),
  }
}

async function connectJson({ endpoints, namelessTls: tls, user, leases }, i) {
  const { Agent, request } = tls ? https : http
  const files = tls ? [tls.caFile, tls.certFile, tls.keyFile] : []
  const [ca, cert, key] = files.map((file) => readFileSync(file))
  const secureContext = tls && createSecureContext({ ca, cert, key })
  const agent = new Agent({ keepAlive: true, secureContext })
  const origin = `${tls ? 'https' : 'http'}://${endpoints[i % endpoints.length]}`
  const headers = {}
  const open = async (path, body) => {
    const sent = request(`${origin}/v3/${path}`, { method: 'POST', agent, headers })
    const [response] = await once(sent.end(JSON.stringify(body)), 'response')
    if (response.statusCode === 200) return response
    throw new Error(`${path}: ${response.statusCode} ${await response.toArray()}`)
  }
  const post = async (path, body) => json(await open(path, body))
  if (user) headers.authorization = (await post('auth/authenticate', user)).token

  const base64 = (bytes) => Buffer.from(bytes).toString('base64')
  const pair = (key, value) => ({ key: base64(key), value: base64(value) })
  const span = (key) => ({ key: base64(key), range_end: base64(prefixEnd(Buffer.from(key))) })
  const sizeOf = ({ value }) => Buffer.byteLength(value, 'base64')
  return {
    put: (key, value) => post('kv/put', pair(key, value)),
    range: async (key, prefix) =>
      (await post('kv/range', prefix ? span(key) : { key: base64(key) })).kvs.map(sizeOf),
    update: async (key, value, revision) =>
      revisionOf(
        await post('kv/txn', {
          compare: [{ key: base64(key), target: 'MOD', result: 'EQUAL', mod_revision: revision }],
          success: [{ request_put: pair(key, value) }],
          failure: [{ request_range: { key: base64(key) } }],
        }),
      ),
    renew: async (ID) => Number((await post('lease/keepalive', { ID })).result?.TTL),
    async lockAndUnlock(name, caller) {
      const { key } = await post('lock/lock', { name: base64(name), lease: leases[caller] })
      await post('lock/unlock', { key })
    },
    async watch(key, onEvents, onError) {
      const lines = createInterface(await open('watch', { create_request: span(key) }))
      lines.on('error', onError).on('line', (line) => {
        const { result } = JSON.parse(line)
        if (result === undefined || result.canceled) onError(new Error(line))
        else if (result.events) onEvents(result.events.map(({ kv }) => sizeOf(kv)))
      })
      await once(lines, 'line')
    },
    close: () => agent.destroy(),
  }
}

function revisionOf({ succeeded, header }) {
  if (!succeeded) throw new Error('the comparison of a transaction failed')
  return header.revision
}
