import { expect, it, onTestFinished } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { defineMachine, stateMap } from '../../../src/define/index.js'
import { createNode } from '../../../src/index.js'
import { alertsNow, prepared, recovers, run, statusNames } from './signs.js'

it('a defined machine whose advance throws', async () => {
  const cluster = await prepared({ nodes: 1 })
  const fragile = defineMachine({
    name: 'fragile',
    state: { flags: stateMap<boolean>() },
    commands: { flag: ({ flags }, isBroken: boolean) => flags.set('broken', isBroken) },
    advance({ flags }) {
      if (flags.get('broken')) throw new Error('no such account')
    },
  })
  const { dataDir, clientUrl } = cluster.nodes[0]!
  const listenClient = new URL(clientUrl).host
  const node = await createNode({ dataDir, listenClient, machine: fragile.create(), log: SILENT })
  onTestFinished(() => node.close())
  const { flag } = fragile.connect(node)
  // `advance` runs before the commands of an entry, so only the next entry shows their effect.
  for (const _ of [1, 2]) await flag(true)
  const sign = { what: /advance .* throws/, cause: /no such account/, next: /Repair the data/ }
  await statusNames(cluster, sign)
  expect(await run(cluster, 'status', '--check', 'critical')).toMatchObject({ code: 1 })
  expect(await alertsNow(cluster)).toEqual(['QuorateMachineFailing'])

  for (const _ of [1, 2]) await flag(false)
  await recovers(cluster)
  expect(await alertsNow(cluster)).toEqual([])
})
