/** What callers are told after the leader is isolated, or the quorum is lost. */
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../src/rpc/channel.js'
import { quorate as service } from '../../src/rpc/services.js'
import { Code, NOT_EXECUTED, type RpcError } from '../../src/rpc/status.js'
import { quorate, testCluster } from './support/cluster.js'

it('an isolated leader names its successor, unless the command may take effect', {
  tags: 'slow',
}, async () => {
  const cluster = await testCluster()
  onTestFinished(() => cluster.close())
  const names = cluster.nodes.map(({ name }) => name)
  const putWhileIsolated = async (hasSession: boolean) => {
    const leader = await cluster.leader()
    const channel = connect(cluster.endpoint(leader))
    onTestFinished(() => channel.close())
    const put = () => channel.unary(service.submitCommand, { put: { key: 'x', value: '1' } })
    if (hasSession) await put()
    await cluster.client.setPartition(cluster.endpoint(leader), names)
    const error = await put().then(
      () => expect.unreachable(),
      (one: RpcError) => one,
    )
    const successor = (await cluster.statusOf(leader))?.leader
    await cluster.client.setPartition(cluster.endpoint(leader), [])
    return { error, successor }
  }
  const { error, successor } = await putWhileIsolated(false)
  expect(error).toMatchObject({
    code: Code.FAILED_PRECONDITION,
    trailers: { 'quorate-leader-name': successor, [NOT_EXECUTED]: 'yes' },
  })
  const { error: unknown } = await putWhileIsolated(true)
  expect([unknown.code, unknown.trailers[NOT_EXECUTED]]).toEqual([Code.UNKNOWN, undefined])
})

it('commands with a login report the lost quorum', { tags: 'slow' }, async () => {
  const cluster = await testCluster()
  onTestFinished(() => cluster.close())
  const all = ['--endpoints', cluster.endpoints.join()]
  await quorate(['user', 'add', 'root', '--interactive=false', ...all], { input: 'secret\n' })
  expect(await quorate(['auth', 'enable', ...all])).toMatchObject({ code: 0 })
  for (const name of ['n2', 'n3']) await cluster.node(name).stop('SIGKILL')
  const run = (command: string) => quorate([...command.split(' '), '--user', 'root:secret', ...all])
  await expect
    .poll(async () => (await run('status')).stdout, { timeout: 60_000 })
    .toMatch(/no quorum/)
  const commands = ['get a', 'put a 1', 'get a --consistency s', 'upgrade status']
  for (const ran of await Promise.all(commands.map(run)))
    expect(ran).toMatchObject({ code: 3, stderr: expect.stringMatching(/no leader.*a majority/) })
})

it('PBFT names the size of its quorum, and its loss once', { tags: 'slow' }, async () => {
  const cluster = await testCluster({ protocol: 'pbft' })
  onTestFinished(() => cluster.close())
  await cluster.client.put('a', '1')
  for (const name of ['n3', 'n4']) await cluster.node(name).stop('SIGKILL')
  await expect(cluster.client.put('a', '2', { timeoutMs: 1_000 })).rejects.toThrow(
    '3 of 4 must order',
  )
  const status = () => quorate(['status', '--endpoints', cluster.endpoints.join()])
  await expect
    .poll(async () => (await status()).stdout.match(/^CRITICAL: .*/gm), { timeout: 60_000 })
    .toEqual([expect.stringMatching(/n1 has no quorum.*\(also n2\)$/)])
})
