/** Runs replace the timers of their thread, so they have processes of their own here. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const sim = (...flags: string[]) =>
  promisify(execFile)(process.execPath, ['bin/quorate.js', 'sim', '--whole-nodes', ...flags])

test.each(['raft', 'pbft', 'pbft --faults adversary', 'pbft --faults starvation'])(
  'a seed gives the same run in two processes: %s',
  { tags: 'slow' },
  async (protocol) => {
    const flags = [
      '--protocol',
      ...protocol.split(' '),
      '--seed',
      '7',
      '--for',
      '1s',
      '--doublecheck',
      '--json',
    ]
    const summary = JSON.parse((await sim(...flags)).stdout)
    expect(summary).toMatchObject({ passed: 1, failed: [] })
    expect(summary.operations.ok).toBeGreaterThan(0)
  },
)

test.each([
  [['--machine', 'etcd'], 'cannot be combined with --machine'],
  [['--small-limits'], 'cannot be combined with --small-limits'],
  [['--faults', 'auto-join,deploy'], 'deploy cannot be combined with auto-join'],
  [['--faults', 'bit-rot'], '"bit-rot" is not supported with --whole-nodes'],
])('rejects %j', async (flags, message) => {
  await expect(sim(...flags)).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining(message),
  })
})
