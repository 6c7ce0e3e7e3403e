// The costly callers: what each load stores first, and what it then sends. `run` returns its calls that succeeded.
import { setTimeout as sleep } from 'node:timers/promises'
import { EtcdClient, op } from '../../dist/client/index.js'
import { RangeRequest } from '../../dist/gen/etcd/api/etcdserverpb/rpc.js'
import { open } from '../support/grpc.mjs'

export const ROOT_USER = { name: 'root', password: 'benchmark' }
const LIST_TIMEOUT_S = 120

const times = (count, call) => Promise.all(Array.from({ length: Math.ceil(count) }, call))
const countOf = (results) => results.flat().filter(Boolean).length
const succeeds = (call) => call.then(Boolean, () => false)

export const LOADS = {
  'lists-16': lists(16),
  'lists-160': lists(160),
  ranges: {
    label: 'abandoned ranges',
    prepare: (client, scale) => fill(client, 100_000 * scale, 20),
    async run(endpoint, scale) {
      const endsAt = performance.now() + 10_000 * scale
      const sorted = { prefix: true, limit: 10, sortTarget: 'mod', sortOrder: 'descend' }
      const retry = async () => {
        const client = new EtcdClient({ endpoints: [endpoint], requestTimeoutMs: 1_000 })
        const results = []
        while (performance.now() < endsAt) {
          results.push(await succeeds(client.range('big/', sorted)))
          if (!results.at(-1)) await sleep(100)
        }
        client.close()
        return results
      }
      return countOf(await times(60 * scale, retry))
    },
  },
  logins: {
    label: 'logins',
    hasUsers: true,
    async prepare(client) {
      await client.userAdd(ROOT_USER.name, ROOT_USER.password)
      await client.roleAdd('root')
      await client.userGrantRole(ROOT_USER.name, 'root')
      await client.authEnable()
    },
    async run(endpoint, scale) {
      const endsAt = performance.now() + 60_000 * scale
      const options = { endpoints: [endpoint], user: ROOT_USER, requestTimeoutMs: 2_000 }
      const logIn = async () => {
        while (performance.now() < endsAt) {
          const client = new EtcdClient(options)
          if (await succeeds(client.range('small')).finally(() => client.close())) return true
          await sleep(500 + 1_000 * Math.random())
        }
        return false
      }
      return countOf(await times(200 * scale, logIn))
    },
  },
}

function lists(count) {
  return {
    label: `${count} lists`,
    prepare: (client, scale) => fill(client, 4_000 * scale, 20_000),
    run: async (endpoint, scale) => countOf(await times(count * scale, () => list(endpoint))),
  }
}

async function fill(client, count, valueBytes) {
  const value = Buffer.alloc(valueBytes, 'x')
  const length = Math.min(100, Math.floor(1e6 / valueBytes))
  let next = 0
  await times(8, async () => {
    while (next < count) {
      const puts = Array.from({ length }, () =>
        op.put(`big/${String(next++).padStart(20, '0')}`, value),
      )
      await client
        .txn()
        .success(...puts)
        .commit()
    }
  })
}

/** Discards the response as it arrives, so that the memory and CPU of the callers do not decide the result. */
function list(endpoint) {
  const range = { key: Buffer.from('big/'), rangeEnd: Buffer.from('big0') }
  const request = RangeRequest.encode({
    ...RangeRequest.decode(Buffer.alloc(0)),
    ...range,
  }).finish()
  const session = open(endpoint)
  const call = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.KV/Range',
    'content-type': 'application/grpc',
    'grpc-timeout': `${LIST_TIMEOUT_S}S`,
    te: 'trailers',
  })
  session.once('connect', () => {
    session.settings({ initialWindowSize: 4 << 20 })
    session.setLocalWindowSize(4 << 20)
  })
  call.end(Buffer.concat([Buffer.of(0, 0, 0, 0, request.length), request]))
  return new Promise((resolve) => {
    call.on('trailers', (trailers) => resolve(trailers['grpc-status'] === '0'))
    call.on('error', () => {}).on('close', () => resolve(false))
    call.resume()
  }).finally(() => session.close())
}
