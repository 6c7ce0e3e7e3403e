import { expect, it, onTestFinished, vi } from 'vitest'
import type { EmbeddedNode } from '../../src/index.js'
import { realDisk } from '../../src/node/host/disk.js'
import { embedded, POLL } from './support/embedded-nodes.js'

async function ask(node: EmbeddedNode, path: string, body?: object) {
  const request = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
  return (await fetch(`http://${node.clientEndpoint}/${path}`, request)).text()
}

it('a member with a full disk accepts a write as soon as another has disarmed the alarm', async () => {
  const { start } = await embedded(3, 'raft', true)
  const serve = (name: string, leaderPriority = 0) =>
    start(name, { listenClient: '127.0.0.1:0', leaderPriority })
  const [n1, n2] = await Promise.all([serve('n1', 1), serve('n2'), serve('n3')])
  await expect.poll(() => n2.status().leader, POLL).toBe('n1')
  const free = vi.spyOn(realDisk, 'freeBytes')
  free.mockImplementation(async (folder) => (folder.endsWith('n2') ? 50e6 : 1e10))
  onTestFinished(() => free.mockRestore())
  await expect.poll(() => ask(n2, 'readyz'), POLL).toContain('no space')
  const alarm = (action: string) =>
    ask(n1, 'v3/maintenance/alarm', { action, memberID: '5', alarm: 'NOSPACE' })
  const put = () => ask(n2, 'v3/kv/put', { key: btoa('a') })

  // The leader may answer before the follower has applied the entry.
  for (let i = 0; i < 100; i++) {
    await alarm('ACTIVATE')
    expect(await put()).toContain('space exceeded')
    await alarm('DEACTIVATE')
    expect(await put()).toContain('revision')
  }
})
