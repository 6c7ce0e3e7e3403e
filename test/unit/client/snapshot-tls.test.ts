import { expect, it, vi } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'

it('a client with TLS uses it for a backup from an endpoint without a scheme', async () => {
  const dial = vi.fn(() => {
    throw new Error('dialled')
  })
  const client = new EtcdClient({ endpoints: ['n1:2379'], tls: {}, dial })
  await expect(client.snapshot('n2:2379').next()).rejects.toThrow('dialled')
  expect(dial).toHaveBeenCalledWith('https://n2:2379')
})
