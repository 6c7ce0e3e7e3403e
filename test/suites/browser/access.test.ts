/** The dashboard with authentication: a limited user, a client certificate, and an isolated node. */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Browser, Page, Request } from 'playwright-core'
import { EtcdClient } from 'quorate/client'
import { openTables, table } from 'quorate/tables'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { FAULT_TTL_MS } from '../../../src/diagnostics/dashboard-answers.js'
import { quorate } from '../../process/support/cluster.js'
import { openBrowser } from './support/browser.js'
import { button, expectMessage, openDashboard, POLL } from './support/dashboard.js'
import { startCluster } from './support/faults.js'

const WRITE = { flags: ['--dashboard', 'write'] }
const ANN = `<img src=x onerror=alert(1)>"'ann`

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

/** Enables authentication with root, and with a user who may read and write `mine/`. */
async function enableUsers({ tls, endpoints }: LocalCluster, user: string): Promise<void> {
  const files = tls && ['--cacert', tls.caFile, '--cert', tls.certFile, '--key', tls.keyFile]
  for (const args of [
    ['user', 'add', 'root:secret'],
    ['user', 'grant-role', 'root', 'root'],
    ['user', 'add', `${user}:secret`],
    ['role', 'add', 'limited'],
    ['role', 'grant-permission', 'limited', 'readwrite', 'mine/', '--prefix'],
    ['user', 'grant-role', user, 'limited'],
    ['auth', 'enable'],
  ]) {
    const ran = await quorate([...args, '--endpoints', endpoints.join(), ...(files ?? [])])
    expect(ran.code, ran.stderr).toBe(0)
  }
}

async function logIn(page: Page, name: string): Promise<void> {
  await page.getByLabel('User').fill(name)
  await page.getByLabel('Password').fill('secret')
  await button(page, 'Log in').click()
}

it("shows a limited user its name and only its own leases, and none of root's after a logout", async () => {
  const cluster = await startCluster({ ...WRITE, nodes: 1 })
  const client = new EtcdClient({ endpoints: cluster.endpoints })
  onTestFinished(() => client.close())
  for (const key of ['mine/a', 'other/a'])
    await client.put(key, '', { lease: (await client.grant(600)).ID })
  await enableUsers(cluster, ANN)
  const { page } = await openDashboard(browser, `http://${cluster.endpoint('n1')}/#leases`)
  const leases = () => page.locator('td.keys-of').allTextContents()
  await logIn(page, 'root')
  await expect.poll(async () => (await leases()).sort(), POLL).toEqual(['mine/a', 'other/a'])
  await button(page, 'Log out').click()
  await logIn(page, ANN)
  await expectMessage(page, ANN)
  await expectMessage(page, 'You see only the leases whose keys you may read.')
  expect(await leases()).toEqual(['mine/a'])
})

it('keeps an edit when the login expires, but not for another user', async () => {
  const cluster = await startCluster({ ...WRITE, nodes: 1 })
  await enableUsers(cluster, 'ann')
  const { endpoints } = cluster
  const user = { name: 'root', password: 'secret' }
  const db = openTables({ endpoints, user }, { notes: table<string>() }, { prefix: 'mine/' })
  onTestFinished(() => db.close())
  await db.write(({ notes }) => notes.set('a', 'old'))
  const url = `http://${cluster.endpoint('n1')}/#tables?name=notes&prefix=mine/`
  const { page } = await openDashboard(browser, url)
  const editAndExpire = async (text: string) => {
    await button(page, 'a').click()
    await page.locator('textarea').fill(text)
    // A new password invalidates the user's tokens, even if it is the same.
    const change = ['user', 'passwd', 'ann', '--interactive=false', '--user', 'root:secret']
    const ran = await quorate([...change, '--endpoints', endpoints.join()], { input: 'secret\n' })
    expect(ran.code, ran.stderr).toBe(0)
    await expectMessage(page, 'Authentication is enabled.')
    expect(await page.locator('textarea').isVisible()).toBe(false)
  }
  const isClusterPoll = (request: Request) => request.url().endsWith('/cluster')
  await logIn(page, 'ann')
  await editAndExpire('"mine"')
  await page.keyboard.press('Escape')
  await page.keyboard.press('Escape')
  await logIn(page, 'ann')
  await button(page, 'Save').click()
  await expect.poll(() => db.read(({ notes }) => notes.get('a')), POLL).toBe('mine')

  await editAndExpire('"private"')
  // Until a poll succeeds, the page does not know who has logged in.
  await page.route('**/dashboard/cluster', (route) => route.abort('connectionreset'))
  await logIn(page, 'root')
  for (const _ of [1, 2]) await page.waitForEvent('requestfailed', isClusterPoll)
  expect(await page.locator('textarea').isVisible()).toBe(false)
  await page.unroute('**/dashboard/cluster')
  await page.locator('.user', { hasText: 'root' }).waitFor()
  expect(await page.locator('textarea').count()).toBe(0)
})

it("edits keys over TLS with the permissions of a client certificate's user", async () => {
  const flags = [...WRITE.flags, '--client-cert-auth']
  const cluster = await startCluster({ flags, nodes: 1, tls: true })
  const { certFile, keyFile } = cluster.tls!
  const user = /CN=(.*)/.exec(new X509Certificate(readFileSync(certFile)).subject)?.[1] ?? ''
  await enableUsers(cluster, user)
  const origin = cluster.node('n1').clientUrl
  const { page } = await openDashboard(browser, `${origin}/#keys`, {
    // The browser does not know the test's CA.
    ignoreHTTPSErrors: true,
    clientCertificates: [{ origin, certPath: certFile, keyPath: keyFile }],
  })
  await page.locator('.user', { hasText: user }).waitFor()
  expect(await button(page, 'Log out').count()).toBe(0)
  await button(page, 'New key').click()
  await page.getByLabel('Name').fill('other/a')
  await page.getByLabel('New value').fill('over TLS')
  await button(page, 'Save').click()
  await expectMessage(page, 'Nothing was changed: etcdserver: permission denied')
  await page.getByLabel('Name').fill('mine/a')
  await button(page, 'Save').click()
  await page.locator('pre.value', { hasText: 'over TLS' }).waitFor()
  cluster.node('n1').process.pause()
  await expectMessage(page, "This page's node does not respond.")
})

it('recovers a node that the page has isolated, where nobody can log in to heal it', {
  timeout: 3 * FAULT_TTL_MS,
}, async () => {
  const cluster = await startCluster(WRITE)
  await enableUsers(cluster, 'ann')
  const { page } = await openDashboard(browser, `http://${cluster.endpoint('n1')}/#links`)
  await logIn(page, 'root')
  await page.getByText('Healthy.').waitFor()
  for (const peer of ['n2', 'n3']) {
    await page.getByRole('button', { name: `n1 to ${peer}: up` }).click()
    await page.getByRole('button', { name: `n1 to ${peer}: cut` }).waitFor()
  }
  await page.getByText('n1 has no quorum').or(page.getByText('Degraded.')).first().waitFor()
  await page.reload()
  await page.getByText('has no quorum').waitFor()
  await page.getByLabel('User').waitFor({ timeout: 2 * FAULT_TTL_MS })
  await logIn(page, 'root')
  await page.getByText('Healthy.').waitFor()
})
