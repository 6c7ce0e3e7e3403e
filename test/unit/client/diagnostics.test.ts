import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, it, onTestFinished } from 'vitest'
import { clientsOf, closing, etcdClients, KINDS } from './both.js'
import { freezable } from './freezable.js'

function messagesOf(name: string): unknown[] {
  const messages: unknown[] = []
  const hear = (message: unknown) => void messages.push(message)
  subscribe(name, hear)
  onTestFinished(() => void unsubscribe(name, hear))
  return messages
}

it.each(KINDS)('a client of %s publishes its calls and failed attempts', async (kind) => {
  const open = await clientsOf(kind)
  const doors = (await Promise.all(open().endpoints.map(freezable))).map(closing)
  const client = open({ endpoints: doors.map(({ endpoint }) => endpoint) })
  const calls = messagesOf('tracing:quorate:client:call:asyncEnd')
  const failures = messagesOf('quorate:client:failure')
  await client.put('k', 'v')
  for (const door of doors) door.close()
  const stop = new AbortController()
  const read = client.get('k', { signal: stop.signal })
  await expect
    .poll(() => failures)
    .toContainEqual({ endpoint: doors[0]?.endpoint, reason: expect.any(String) })
  stop.abort('enough')
  await expect(read).rejects.toBe('enough')
  expect(calls).toEqual([
    { method: expect.stringMatching(/\/(Put|SubmitCommand)$/), result: expect.anything() },
    { method: expect.stringMatching(/\/(Range|Query)$/), error: 'enough' },
  ])
})

it('a lost lease is published', { tags: 'slow' }, async () => {
  const client = (await etcdClients())()
  const lost = messagesOf('quorate:client:lease-lost')
  const lease = await client.lease(2)
  await client.revoke(lease.id)
  await expect.poll(() => lease.lost.aborted).toBe(true)
  expect(lost).toEqual([{ id: lease.id, error: lease.lost.reason }])
})
