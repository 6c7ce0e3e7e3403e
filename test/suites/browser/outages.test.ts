/** What the dashboard says when a node or an application is frozen, or has an injected fault. */
import type { Browser } from 'playwright-core'
import { openTables, table } from 'quorate/tables'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { openBrowser } from './support/browser.js'
import {
  button,
  expectMessage,
  ODD,
  ODD_SHOWN,
  openDashboard,
  POLL,
  startCommand,
} from './support/dashboard.js'
import { startCluster } from './support/faults.js'

const WRITE = { flags: ['--dashboard', 'write'] }
const TABS = ['Cluster', 'Tables', 'Keys', 'Locks and leases', 'Links', 'Trace', 'Incidents']
/** The page promises to report a frozen node within this time. */
const REPORTED_MS = 5_000

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

async function open(cluster: LocalCluster, hash = '') {
  const { page } = await openDashboard(browser, `http://${cluster.endpoint('n1')}/${hash}`)
  await page.getByText('Healthy.').waitFor()
  return page
}

it('says on every tab that its node is frozen, and shows no old rows as a search result', async () => {
  const cluster = await startCluster({ ...WRITE, nodes: 1 })
  const db = openTables({ endpoints: cluster.endpoints }, { users: table<number>() })
  await db.write(({ users }) => users.set('ada', 1))
  await db.close()
  const page = await open(cluster, '#tables')
  await button(page, 'ada').waitFor()
  cluster.node('n1').process.pause()
  await expectMessage(page, "This page's node does not respond.", REPORTED_MS)
  await page.locator('.outdated').getByText('ada').waitFor()
  await page.getByRole('searchbox').fill('bob')
  await button(page, 'ada').waitFor({ state: 'detached', timeout: REPORTED_MS })
  for (const name of TABS) {
    await page.getByRole('link', { name, exact: true }).click()
    await page.locator('[aria-current=page]', { hasText: name }).waitFor()
    await page.getByText("This page's node does not respond.").waitFor()
    expect(await page.locator('main').textContent()).not.toContain('Healthy')
  }
  cluster.node('n1').process.resume()
  await page.getByText('Healthy.').waitFor()
  await page.locator('.outdated').waitFor({ state: 'detached' })
})

it.each(['leases', 'keys', 'changes'])('says that only its %s cannot refresh', async (path) => {
  const cluster = await startCluster({ nodes: 1 })
  const page = await open(cluster, path === 'leases' ? '#leases' : '#keys')
  await page.waitForResponse(`**/dashboard/${path}`)
  const json = { code: 14, message: ODD }
  await page.route(`**/dashboard/${path}`, (route) => route.fulfill({ status: 503, json }))
  await expectMessage(
    page,
    `This page cannot refresh. The data below is stale. Cause: ${ODD_SHOWN}`,
  )
  await page.unrouteAll()
  await page.locator('.outdated').waitFor({ state: 'detached' })
})

it('says that the application of `quorate tables dashboard` is frozen or has stopped', async () => {
  const cluster = await startCluster({ nodes: 1 })
  const dataDir = `${cluster.root}/application`
  const program = `
    import { openTables, table } from 'quorate/tables'
    const db = openTables({ dataDir: ${JSON.stringify(dataDir)} }, { users: table() })
    await db.write(({ users }) => users.set('ada', 1))
    console.error('ready')
    setInterval(() => {}, 1_000)`
  const application = new LocalProcess([process.execPath, '--input-type=module', '-e', program])
  onTestFinished(async () => void (await application.stop('SIGKILL')))
  await application.logs(/ready/)
  const command = await startCommand('--data-dir', dataDir)
  onTestFinished(async () => void (await command.stop()))
  const { page } = await openDashboard(browser, command.url)
  await button(page, 'ada').waitFor()
  expect(await page.locator('.verdict').count()).toBe(0)
  application.pause()
  await expectMessage(page, 'The application or its store does not respond.', REPORTED_MS)
  application.resume()
  await page.locator('.verdict').waitFor({ state: 'detached' })
  await application.stop('SIGKILL')
  await expectMessage(page, 'The application has stopped.')
})

it('heals the nodes that respond, and names a frozen one without calling it exited', async () => {
  const cluster = await startCluster(WRITE)
  const page = await open(cluster, '#links')
  await page.getByRole('button', { name: 'n2 to n3: up' }).dblclick()
  await page.getByRole('button', { name: 'n3 to n2: cut' }).waitFor()
  cluster.node('n2').process.pause()
  await button(page, 'End all faults').click()
  await expectMessage(page, 'Could not end the faults of n2 (')
  expect((await cluster.statusOf('n3'))?.blocked).toEqual([])
  await page.getByRole('link', { name: 'Cluster', exact: true }).click()
  await page.locator('.problems', { hasText: 'frozen' }).waitFor()
  expect(await page.locator('.problems').textContent()).not.toContain('exited')
})

it('counts no replica in a view change, and is not healthy beside a fault', async () => {
  const cluster = await startCluster({ ...WRITE, protocol: 'pbft' })
  const page = await open(cluster)
  await cluster.client.setByzantine(cluster.endpoint('n4'), ['wrong-replies'])
  await page.getByText('Fault injection is active').waitFor()
  await expectMessage(page, /Degraded.*No more may fail/)
  await button(page, 'End all faults').click()
  await page.getByText('Healthy.').waitFor()
  // Without the primary and one more replica, a write starts a view change that cannot end.
  const primary = await cluster.primary()
  const [silent = ''] = cluster.names.filter((name) => name !== primary && name !== 'n1')
  await cluster.client.setByzantine(cluster.endpoint(primary), ['silent'])
  await cluster.node(silent).stop('SIGKILL')
  void cluster.client.put('a', '1').catch(() => {})
  const isChanging = async () => (await cluster.status()).some(({ pbft }) => pbft?.active === false)
  await expect.poll(isChanging, POLL).toBe(true)
  await expectMessage(page, /No quorum.*In a view change: n/)
})
