/** Three nodes in this process, of which one executes a write differently. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { toServeConfig } from '../../src/cli/serve/config.js'
import { gatherSettings } from '../../src/cli/serve/written.js'
import { EtcdClient } from '../../src/client/etcd/client.js'
import { KvMachine } from '../../src/machine/kv/kv-machine.js'
import type { ApplyContext } from '../../src/machine/state-machine.js'
import { startNode } from '../../src/node/start-node.js'
import { freePorts } from '../support/ports.js'

class ForgetfulMachine extends KvMachine {
  override applyInSteps(command: Uint8Array, context: ApplyContext) {
    const isForgotten = Buffer.from(command).includes('forget me')
    return isForgotten ? new Uint8Array() : super.applyInSteps(command, context)
  }
}

it('members detect the one whose state differs, and the cluster rejects further writes', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-checks-'))
  const ports = await freePorts(6)
  const initialCluster = [0, 1, 2].map((i) => `n${i}=http://127.0.0.1:${ports[i]}`).join()
  const nodes = await Promise.all(
    [0, 1, 2].map((i) => {
      const flags = {
        name: `n${i}`,
        dataDir: join(dir, `n${i}`),
        listenPeerUrls: `http://127.0.0.1:${ports[i]}`,
        listenClientUrls: `http://127.0.0.1:${ports[3 + i]}`,
        initialCluster,
        corruptCheckTime: '1s',
      }
      const { node } = toServeConfig(gatherSettings(flags, () => 'cli'))
      return startNode(node, { machine: i === 2 ? new ForgetfulMachine() : new KvMachine() })
    }),
  )
  const client = new EtcdClient({ endpoints: ports.slice(3, 5).map((port) => `127.0.0.1:${port}`) })
  try {
    await Promise.all(nodes.map(({ status }) => status.readiness.started))
    await client.put('a', 'kept')
    await client.put('b', 'forget me')
    const { members } = await client.memberList()
    const faulty = members.find(({ name }) => name === 'n2')
    // A check between two members only raises the alarm as well, but cannot say which of them is wrong.
    await expect
      .poll(async () => (await client.alarms()).alarms)
      .toContainEqual({ memberID: faulty?.ID, alarm: 2 })
    await expect(client.put('a', 'x')).rejects.toThrow('corrupt cluster')
  } finally {
    client.close()
    await Promise.all(nodes.map((node) => node.close()))
    await rm(dir, { recursive: true, force: true })
  }
})
