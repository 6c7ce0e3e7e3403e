import { expect, it } from 'vitest'
import { runNodes } from '../../../../src/self-test/nodes/run.js'

it('a distant process keeps its ticket while a write waits to retry', {
  tags: 'slow',
}, async () => {
  const mode = { protocol: 'pbft', tables: true, progress: true, forMs: 5_000 } as const
  const { failure } = await runNodes({ ...mode, seed: 118000013 })
  expect(failure).toBeNull()
})
