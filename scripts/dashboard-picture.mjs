// Writes docs/dashboard.png: the tab "Cluster" of three nodes under a light load. It needs a build and Chromium, and
// takes two minutes to fill the charts.
//   node scripts/dashboard-picture.mjs
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { chromium } from 'playwright-core'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { onPath } from './on-path.mjs'

const ROOT = join(import.meta.dirname, '..')
/** The minimum width of the charts' time axis. */
const LOAD_MS = 120_000
const WRITE_INTERVAL_MS = 40

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? onPath('chromium'),
  args: [
    ...['--disable-background-networking', '--disable-component-update', '--disable-gpu'],
    // The picture is in the package, and coloured edges of letters would enlarge it.
    '--disable-lcd-text',
  ],
})
const cluster = await LocalCluster.start({ flags: ['--dashboard', 'write'] })
try {
  const page = await browser.newPage({ viewport: { width: 1_100, height: 690 } })
  await page.goto(`http://${cluster.endpoint(await cluster.leader())}/`)
  for (const end = performance.now() + LOAD_MS; performance.now() < end;) {
    await cluster.client.put('greeting', 'hello')
    await sleep(WRITE_INTERVAL_MS)
  }
  await page.getByText('Healthy').waitFor()
  await page.screenshot({ path: join(ROOT, 'docs/dashboard.png') })
} finally {
  await browser.close()
  await cluster.close()
}
