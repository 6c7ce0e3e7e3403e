/** Makes tests of cells. A title is `PROMISE, WAY, PROTOCOL`, for Vitest's `-t`. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { CELLS, type Cell } from './cells.js'
import { createPki } from './pki.js'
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
    await createPki(pki)
  })
  afterAll(() => rmSync(pki, { recursive: true }))

  for (const { way, promise, protocol, verdict } of CELLS.filter(isChosen)) {
    // seeded.ts runs the other promises.
    if (verdict.is === 'void' || !(promise in PROMISES)) continue
    const keep = PROMISES[promise as keyof typeof PROMISES]
    const title = `${promise}, ${way}, ${protocol}${verdict.is === 'limit' ? ' (a limit)' : ''}`
    it(title, { concurrent }, async () => {
      const run = onSite((site) => {
        const scene = new Scene(site, protocol, WAYS[way], pki)
        return keep(scene).finally(() => scene.close())
      })
      await (verdict.is === 'limit' ? expect(run).rejects.toThrow(verdict.failure) : run)
    })
  }
}
