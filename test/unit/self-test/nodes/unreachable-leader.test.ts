/** A client that reaches only followers asks one of them to forward its commands. */
import { describe, expect, it } from 'vitest'
import { EMPTY } from '../../../../src/base/bytes.js'
import { SUBMIT_COMMAND } from '../../../../src/client/methods.js'
import { played, sleep, timed } from './client-scene.js'

describe.each([
  ['unary', null],
  ['stream', null],
  ['unary', 'simple'],
] as const)('a client with %s commands (tokens: %s)', { tags: 'slow' }, (transport, tokens) => {
  it('writes once through a follower, and returns to the leader when it is reachable', () =>
    played({ tokens }, async (scene) => {
      const client = await scene.client({ transport })
      await client.put('key', '')
      const heal = scene.cluster.network.cut('client', scene.leader.machine)
      expect(await timed(client.put('key', ''))).toBeLessThan(1_000)
      for (let i = 0; i < 30; i++) {
        if (i === 20) heal()
        expect(await timed(client.put('key', ''))).toBeLessThan(100)
        await sleep(700)
      }
      const since = performance.now()
      await client.put('key', '')
      expect(scene.callsTo(scene.leader, since)).toBe(1)
      expect((await client.get('key'))?.version).toBe(33)
    }))

  it("writes if the leader's advertised address refuses connections", () =>
    played({ tokens }, async (scene) => {
      const { endpoint, machine } = scene.follower
      const dial = (to: string) => scene.options().dial!(to === endpoint ? to : `${machine}:1`)
      const client = await scene.client({ transport, endpoints: [endpoint], dial, failFast: true })
      await client.put('key', '')
      expect((await client.get('key'))?.version).toBe(1)
    }))
})

it("a follower rejects a plain SubmitCommand with the leader's name", () =>
  played({}, async ({ cluster, follower, leader }) => {
    const command = { session: 0, seq: 7, ackedThrough: 0, command: EMPTY, timeoutMs: 0 }
    const channel = cluster.dialFrom('client')(follower.endpoint)
    await expect(channel.unary(SUBMIT_COMMAND, { command })).rejects.toMatchObject({
      trailers: { 'quorate-leader-name': leader.node!.name },
    })
  }))
