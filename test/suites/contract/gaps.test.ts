/** Shows the situations in which a cell with a gap does not keep its promise (docs/promises.md). */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { Watch } from '../../../src/client/index.js'
import { CELLS, type PromiseName } from './cells.js'
import { writeOtherKeys } from './events.js'
import { createPki } from './pki.js'
import { Scene } from './scene.js'
import { onSimulatedSite } from './simulated-site.js'
import { sleep } from './site.js'
import { WAYS } from './ways.js'

/** Two heartbeats of a watch, and a margin. */
const IDLE_MS = 12_000

const GAPS: Partial<Record<PromiseName, Record<string, (scene: Scene) => Promise<void>>>> = {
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
