/**
 * The hardest restore for the promise `procedures`, which the seeded cases reach only by chance:
 * 1. The watch is cut off.
 * 2. The cluster is restored with the same id, and makes more revisions than it has lost.
 * 3. The watch reconnects. Only the revision raise reveals the restore.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { CELLS } from './cells.js'
import { restore, writeOtherKeys } from './events.js'
import { createPki } from './pki.js'
import { Scene } from './scene.js'
import { onSimulatedSite } from './simulated-site.js'
import { sleep } from './site.js'
import { WAYS } from './ways.js'

async function overtakeWatch(scene: Scene): Promise<void> {
  const { site, protocol } = scene
  const { etcd } = await scene.start()
  // A repeated restore of one file keeps the cluster id.
  const how = { keepsToken: protocol === 'raft' }
  const backup = await site.backup!('n1')
  await restore(scene, backup, how)
  await writeOtherKeys(scene, 10)
  const options = { endpoints: etcd!.endpoints, ...site.reachFrom!('watcher') }
  const watch = scene.own(new EtcdClient(options)).watch('watched')
  await watch.created

  const heal = site.cut('watcher', { direction: 'out', links: 'all' })
  await restore(scene, backup, how)
  await scene.asOtherApplication((other) => other.put('watched', 'missed'))
  await writeOtherKeys(scene, 20)
  heal()
  await expect(Promise.race([watch.next(), sleep(60_000)])).rejects.toMatchObject({
    kind: 'Compacted',
  })
}

for (const { promise, way, protocol, verdict } of CELLS) {
  const { api, home } = WAYS[way]
  if (promise !== 'procedures' || verdict.is === 'void') continue
  if (api !== 'EtcdClient' || home !== 'server') continue
  it(`${promise}, ${way}, ${protocol}: a watch ends if the restored cluster is ahead of it`, async () => {
    const pki = mkdtempSync(join(tmpdir(), 'quorate-contract-'))
    onTestFinished(() => rmSync(pki, { recursive: true }))
    await createPki(pki)
    await onSimulatedSite((site) => {
      const scene = new Scene(site, protocol, WAYS[way], pki)
      return overtakeWatch(scene).finally(() => scene.close())
    })
  })
}
