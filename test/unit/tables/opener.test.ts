import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { EtcdClient } from '../../../src/client/etcd/client.js'
import { op } from '../../../src/client/etcd/txn.js'
import { type Connection, ConnectionManager } from '../../../src/tables/store/opener.js'

it('names a holder that has frozen before the first request', async () => {
  const frozen = createServer((socket) => socket.on('error', () => {}).resume())
  await once(frozen.listen(0, '127.0.0.1'), 'listening')
  const endpoints = [`127.0.0.1:${(frozen.address() as AddressInfo).port}`]
  const connection: Connection = {
    isHolder: false,
    newClient: () => new EtcdClient({ endpoints, attemptTimeoutMs: Number.POSITIVE_INFINITY }),
    timeoutMessage: 'process 7 is frozen',
    ended: once(frozen, 'close').then(() => {}),
    close: async () => void frozen.close(),
  }
  const opener = new ConnectionManager({ connect: async () => connection }, () => {})
  onTestFinished(() => opener.close(Promise.resolve()))
  await opener.open()

  await expect(opener.txn({ timeoutMs: 100 }).success(op.get('a')).commit()).rejects.toMatchObject({
    kind: 'Unavailable',
    message: 'process 7 is frozen',
  })
})
