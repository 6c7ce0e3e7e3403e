// A cluster that is forced before its upgrade is finished raises its revision, and so cannot go back.
import { equal, ok, rejects } from 'node:assert/strict'
import { FEATURES } from '../../../dist/consensus/features.js'
import { programOf, startAll, TIMEOUT_MS } from '../../released/clusters.mjs'
import { checkWayBack, LAST_FORMATS, restartAll, untilWrites } from './rolling.mjs'

const CALL = { timeoutMs: TIMEOUT_MS }

export async function forceUnfinished(cluster, builds) {
  await startAll(cluster)
  const { header: old } = await cluster.client.put('key', 'kept', CALL)
  await restartAll(cluster, builds.now)
  await untilWrites(cluster, LAST_FORMATS)
  await cluster.converged()
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
  for (const name of ['n2', 'n3']) cluster.remove(name)

  const forcedAtUs = Date.now() * 1_000
  const [survivor] = cluster.nodes
  await survivor.restart({ program: programOf(builds.now), flags: ['--force-new-cluster'] })
  const { header, kvs } = await cluster.client.range('key', CALL)
  ok(header.revision >= forcedAtUs, `the revision is ${header.revision}`)
  equal(String(kvs[0].value), 'kept')
  await rejects(cluster.client.range('key', { revision: old.revision, ...CALL }), {
    kind: 'Compacted',
  })

  await checkWayBack(cluster, builds, FEATURES.revisionRaise)
  // Neither the rejected start nor the restart has raised the revision again.
  equal((await cluster.client.range('key', CALL)).header.revision, header.revision)
}
