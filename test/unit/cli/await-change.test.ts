import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { submitAndAwait } from '../../../src/cli/commands/await-change.js'
import { ClientError } from '../../../src/client/errors.js'
import { PbftStatus, StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'

const TIMED_OUT = new ClientError('Indeterminate', 'the deadline passed')
const NONE = new Uint8Array(0)

let stderr = ''

beforeEach(() => {
  stderr = ''
  vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'clearInterval', 'performance'] })
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    stderr += text
    return true
  })
})

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/** `reports`: each replica that has a pending change, followed by those that it waits for. */
async function outcomeOf(inForceMs: number, reports: string[][], failure: Error = TIMED_OUT) {
  const startedAt = performance.now()
  const seen = reports.map(([name = '', ...awaited]) => {
    const pbft = { ...PbftStatus.decode(NONE), pendingChange: { awaited } }
    return { endpoint: name, status: { ...StatusResponse.decode(NONE), name, pbft } }
  })
  const outcome = submitAndAwait({
    replicas: ['n1', 'n2', 'n3', 'n4'],
    commandTimeoutMs: 5_000,
    submit: () => Promise.reject(failure),
    poll: async () => seen,
    isInForce: () => performance.now() - startedAt >= inForceMs,
  }).then(
    () => 'in force',
    (error: unknown) => error,
  )
  await vi.runAllTimersAsync()
  return await outcome
}

it('succeeds if the change takes effect after its request has timed out', async () => {
  expect(await outcomeOf(30_000, [])).toBe('in force')
  expect(stderr).toContain('waiting for the change to take effect')
})

it('prints nothing for a short pause', async () => {
  expect(await outcomeOf(800, [['n1'], ['n2']])).toBe('in force')
  expect(stderr).toBe('')
})

it('waits for as long as f+1 replicas report a pause, and names whom f+1 wait for', async () => {
  expect(
    await outcomeOf(200_000, [
      ['n1', 'n4'],
      ['n2', 'n3', 'n4'],
    ]),
  ).toBe('in force')
  expect(stderr.match(/not confirmed by .*/g)).toEqual(['not confirmed by n4'])
})

it('exits with 4 if only one replica reports a pause', async () => {
  expect(await outcomeOf(200_000, [['n1'], ['n1'], ['n9']])).toMatchObject({ exitCode: 4 })
})

it('reports a rejection without waiting', async () => {
  const rejection = new ClientError('InvalidRequest', 'too few signatures')
  expect(await outcomeOf(1_000, [], rejection)).toBe(rejection)
})
