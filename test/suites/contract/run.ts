/** Makes tests of cells. A title is `PROMISE, WAY, PROTOCOL`, for Vitest's `-t`. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { quorate } from '../../process/support/cluster.js'
import { CELLS, type Cell } from './cells.js'
import { PROMISES } from './promises.js'
import { Scene } from './scene.js'
import type { Site } from './site.js'
import { WAYS } from './ways.js'

export const isSimulable = ({ way }: Cell): boolean => !('needsProcesses' in WAYS[way])

export function testCells(
  onSite: (script: (site: Site) => Promise<void>) => Promise<void>,
  isChosen: (cell: Cell) => boolean,
  { concurrent = false } = {},
): void {
  let pki = ''
  beforeAll(async () => {
    pki = mkdtempSync(join(tmpdir(), 'quorate-contract-'))
    const names = ['--nodes', 'n1,n2,n3,n4', '--clients', 'app,admin', '--root', 'admin']
    expect((await quorate(['pki', '--protocol', 'pbft', ...names, '--dir', pki])).code).toBe(0)
  })
  afterAll(() => rmSync(pki, { recursive: true }))

  for (const { way, promise, protocol, verdict } of CELLS.filter(isChosen)) {
    if (verdict.is === 'void') continue
    const title = `${promise}, ${way}, ${protocol}${verdict.is === 'limit' ? ' (a limit)' : ''}`
    it(title, { concurrent }, async () => {
      const run = onSite((site) => {
        const scene = new Scene(site, protocol, WAYS[way], pki)
        return PROMISES[promise](scene).finally(() => scene.close())
      })
      await (verdict.is === 'limit' ? expect(run).rejects.toThrow(verdict.failure) : run)
    })
  }
}
