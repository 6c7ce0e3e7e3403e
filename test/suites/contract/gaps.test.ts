/** Shows the situations in which a cell with a gap does not keep its promise (docs/promises.md). */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { EtcdClient, type Watch } from '../../../src/client/index.js'
import { CELLS, type PromiseName } from './cells.js'
import { restore, writeOtherKeys } from './events.js'
import { createPki } from './pki.js'
import { Scene } from './scene.js'
import { onSimulatedSite } from './simulated-site.js'
import { sleep } from './site.js'
import { WAYS } from './ways.js'

/** Two heartbeats of a watch, and a margin. */
const IDLE_MS = 12_000

const GAPS: Partial<Record<PromiseName, Record<string, (scene: Scene) => Promise<void>>>> = {
  procedures: {
    async 'a watch skips a change if the restored cluster is ahead of it'(scene) {
      const { site, protocol } = scene
      const { etcd } = await scene.start()
      // A repeated restore of one file keeps the cluster id.
      const how = { keepsToken: protocol === 'raft', bumpRevision: 0 }
      const backup = await site.backup!('n1')
      await restore(scene, backup, how)
      await writeOtherKeys(scene, 10)
      const options = { endpoints: etcd!.endpoints, ...site.reachFrom!('watcher') }
      const watch = scene.own(new EtcdClient(options)).watch('watched')
      await watch.created

      const heal = site.cut('watcher', { direction: 'out', links: 'all' })
      await restore(scene, backup, how)
      await scene.asOtherApplication((other) => other.put('watched', 'skipped'))
      await writeOtherKeys(scene, 20)
      heal()
      await sleep(IDLE_MS)
      await etcd!.put('watched', 'next')
      expect(String((await watch.next()).value?.events[0]?.kv.value)).toBe('next')
    },
  },
  watches: {
    async 'an idle watch ends if it reconnects right after a compaction'(scene) {
      const { etcd } = await scene.start()
      await endsAsCompacted(scene, etcd!.watch('watched'), 0)
    },
    async 'an idle watch ends after a compaction if another waits for a future revision'(scene) {
      const { etcd } = await scene.start()
      const watch = etcd!.watch('watched')
      scene.own(etcd!.watch('future', { startRevision: 1_000 }))
      await endsAsCompacted(scene, watch, IDLE_MS)
    },
  },
}

/** Compacts the store, and restarts whatever the watch is connected to after this pause. */
async function endsAsCompacted(scene: Scene, watch: Watch, pauseMs: number): Promise<void> {
  await scene.own(watch).created
  await sleep(IDLE_MS)
  await writeOtherKeys(scene, 3)
  await scene.asOtherApplication(async (etcd) =>
    etcd.compact((await etcd.range('other')).header!.revision),
  )
  await sleep(pauseMs)
  if (scene.gateways.delete('gateway')) {
    await scene.site.stopGateway('gateway')
    await scene.throughGateway()
  } else {
    for (const name of scene.servers) await scene.site.kill(name)
    for (const name of scene.servers) scene.serve(name)
  }
  await expect(Promise.race([watch.next(), sleep(60_000)])).rejects.toMatchObject({
    kind: 'Compacted',
  })
}

for (const { promise, way, protocol, verdict } of CELLS) {
  if (verdict.is !== 'kept' || !verdict.hasGap) continue
  for (const [name, show] of Object.entries(GAPS[promise]!))
    it(`${promise}, ${way}, ${protocol} (a limit): ${name}`, async () => {
      const pki = mkdtempSync(join(tmpdir(), 'quorate-contract-'))
      onTestFinished(() => rmSync(pki, { recursive: true }))
      await createPki(pki)
      await onSimulatedSite((site) => {
        const scene = new Scene(site, protocol, WAYS[way], pki)
        return show(scene).finally(() => scene.close())
      })
    })
}
