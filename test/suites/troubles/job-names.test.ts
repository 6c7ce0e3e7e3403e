import { expect, it } from 'vitest'
import { alertsIn, prepared, scrapeOf } from './signs.js'

it.each([
  ['quorate', true, []],
  ['quorate', false, ['QuorateClusterDown', 'QuorateNodeDown']],
  ['quorate-etcd', true, []],
  ['quorate-etcd', false, ['QuorateClusterDown', 'QuorateNodeDown']],
  ['etcd', true, ['QuorateClusterDown']],
  ['quorate-app', false, ['QuorateClusterDown']],
])('the job %s, whose target is up: %s, raises %j', async (job, isUp, alerts) => {
  const scrape = scrapeOf('10.0.0.1:2379', isUp ? '' : null, job)
  expect(await alertsIn(await prepared({ nodes: 1 }), [scrape])).toEqual(alerts)
})
