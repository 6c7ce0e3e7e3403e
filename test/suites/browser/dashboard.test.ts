/** The dashboard of real nodes, used in a browser. */
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { testCluster } from '../../process/support/cluster.js'
import { openBrowser, openPage } from './support/browser.js'

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

describe('the dashboard of three Raft nodes', () => {
  let cluster: LocalCluster
  const open = (part: string) => openPage(browser, `http://${cluster.endpoint('n1')}/${part}`)
  beforeAll(async () => {
    const flags = ['--dashboard', 'write']
    cluster = await testCluster({ flags, dumpLogsOnFailure: false })
  })
  afterAll(() => cluster?.close())

  it('edits a key, but does not overwrite a change that was made meanwhile', async () => {
    await cluster.client.put('config/limits', '{"max":1}')
    await cluster.client.put('config/markup', '<img src=x onerror=alert(1)>')
    const { page, errors } = await open('#keys')
    await page.getByRole('button', { name: 'config/', exact: true }).click()
    await page.getByRole('button', { name: 'limits', exact: true }).click()
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('New value').fill('{"max":2}')
    await cluster.client.put('config/limits', '{"max":3}')
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByText('Nothing was saved').waitFor()
    // What the other client changed.
    await page.getByText('+   "max": 3').waitFor()
    await page.getByRole('button', { name: 'Overwrite' }).click()
    await page.getByText('"max": 2').waitFor()
    await page.getByRole('button', { name: 'Show older versions' }).click()
    await page.getByText('-   "max": 3').waitFor()
    await page.getByText('It did not exist before that').waitFor()
    // Stored values are shown as text, not as HTML.
    await page.getByRole('button', { name: 'markup', exact: true }).click()
    await page.getByText('<img src=x onerror=alert(1)>').first().waitFor()
    expect(await page.locator('img[src=x]').count()).toBe(0)
    await cluster.client.del('config/markup')
    await page.getByText(/^This key was deleted in revision \d+\. Its last value was:$/).waitFor()
    await page.locator('.value', { hasText: 'onerror' }).waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it.each([
    ['number', '{"id":7234567890123456789}', '"id": 7234567890123456789'],
    ['windows', 'one\r\ntwo\r\n', 'one\\r'],
    ['mixed', 'one\r\ntwo\n\u202eC:\\x41', '\\u202eC:'],
  ])('shows and saves stored bytes unchanged: %s', async (key, value, shown) => {
    await cluster.client.put(key, value)
    const { page, errors } = await open('#keys')
    await page.locator('.tree').getByRole('button', { name: key, exact: true }).click()
    expect(await page.locator('pre.value').textContent()).toContain(shown)
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('New value').press('Control+End')
    await page.keyboard.type('!')
    await page.getByRole('button', { name: 'Save' }).click()
    await page.locator('pre.value', { hasText: '!' }).waitFor()
    expect(Buffer.from((await cluster.client.get(key))?.value ?? []).toString()).toBe(`${value}!`)
    expect(errors).toEqual([])
    await page.close()
  })

  it('scrolls to the value of a key that is chosen on a phone', async () => {
    const keys = Array.from({ length: 60 }, (_, i) => `list/${i}`)
    await Promise.all(keys.map((key) => cluster.client.put(key, 'value')))
    const { page, errors } = await open('#keys')
    await page.setViewportSize({ width: 375, height: 700 })
    await page.getByRole('button', { name: 'list/', exact: true }).click()
    await page.locator('.tree').getByRole('button', { name: '0', exact: true }).click()
    const value = page.locator('.value', { hasText: 'value' })
    await expect.poll(async () => (await value.boundingBox())?.y).toBeLessThan(600)
    expect(errors).toEqual([])
    await page.close()
  })

  it('blocks a link by a click, shows it as blocked, and unblocks it', async () => {
    const { page, errors } = await open('#links')
    await page.getByRole('button', { name: 'n1 to n2: up' }).click()
    await page.getByRole('button', { name: 'n2 to n1: cut' }).waitFor()
    await page.getByText('Fault injection is active').waitFor()
    await page.getByText('Degraded.').waitFor()
    expect((await cluster.statusOf('n1'))?.blocked).toEqual(['n2'])
    expect((await cluster.statusOf('n2'))?.blocked).toEqual(['n1'])
    await page.getByRole('button', { name: 'End all faults' }).click()
    await page.getByRole('button', { name: 'n1 to n2: up' }).waitFor()
    expect((await cluster.statusOf('n2'))?.blocked).toEqual([])
    expect(errors).toEqual([])
    await page.close()
  })

  it('warns of stale data at an isolated node, and formats the advice', async () => {
    const { page, errors } = await open('#keys')
    await page.getByText('Healthy.').waitFor()
    const warning = page.getByText('The data below may be stale')
    expect(await warning.count()).toBe(0)
    await cluster.client.setPartition(cluster.endpoint('n1'), ['n2', 'n3'])
    for (const name of ['n2', 'n3'])
      await cluster.client.setPartition(cluster.endpoint(name), ['n1'])
    await warning.waitFor()
    await page.getByRole('link', { name: 'Cluster', exact: true }).click()
    await page.locator('.problems code', { hasText: 'quorate heal' }).first().waitFor()
    expect(await page.locator('.problems').textContent()).not.toContain('`')
    await page.getByRole('link', { name: 'Locks and leases' }).click()
    await warning.waitFor()
    await page.getByRole('button', { name: 'End all faults' }).click()
    await page.getByText('Healthy.').waitFor()
    await warning.waitFor({ state: 'detached' })
    expect(errors).toEqual([])
    await page.close()
  })

  it('shows a killed node as down within two seconds', { tags: 'timed' }, async () => {
    const { page, errors } = await open('')
    await page.getByText('Healthy.').waitFor()
    await cluster.node('n3').stop('SIGKILL')
    await page.locator('[data-node=n3]').getByText('down').waitFor({ timeout: 2_000 })
    await page.getByText(/^(Degraded|No leader)\./).waitFor()
    cluster.node('n3').start()
    await page.getByText('Healthy.').waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it('asks for a login where the cluster has users', async () => {
    const call = (path: string, body: object) =>
      fetch(`http://${cluster.endpoint('n1')}/v3/auth/${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
      })
    await call('user/add', { name: 'root', password: 'secret' })
    await call('user/grant', { user: 'root', role: 'root' })
    expect((await call('enable', {})).status).toBe(200)
    const { page } = await open('')
    await page.getByLabel('User').fill('root')
    await page.getByLabel('Password').fill('wrong')
    await page.getByRole('button', { name: 'Log in' }).click()
    await page.getByRole('alert').waitFor()
    await page.getByLabel('Password').fill('secret')
    await page.getByRole('button', { name: 'Log in' }).click()
    await page.getByText('Healthy.').waitFor()
    await page.close()
  })
})

describe('the dashboard of four PBFT replicas', () => {
  let cluster: LocalCluster
  beforeAll(async () => {
    cluster = await testCluster({ protocol: 'pbft', dumpLogsOnFailure: false })
  })
  afterAll(() => cluster?.close())

  it('shows the keys read-only, and the evidence against a faulty replica', async () => {
    await cluster.client.put('greeting', 'hello')
    const { page, errors } = await openPage(browser, `http://${cluster.endpoint('n1')}/`)
    await page.getByText('Healthy.').waitFor()
    await page.getByText('No replica has sent conflicting messages').waitFor()
    await cluster.client.setByzantine(cluster.endpoint(await cluster.primary()), ['equivocate'])
    for (let i = 0; i < 5; i++) await cluster.client.put('greeting', `hello ${i}`)
    await page.getByText('two statements that contradict each other').waitFor()
    await page.getByText('Degraded.').waitFor()
    await page.locator('summary').first().click()
    await page.getByText('signature', { exact: true }).first().waitFor()
    await page.getByRole('link', { name: 'Keys' }).click()
    await page.getByRole('button', { name: 'greeting' }).first().click()
    await page.locator('.value', { hasText: 'hello 4' }).waitFor()
    expect(await page.getByRole('button', { name: 'Edit' }).count()).toBe(0)
    expect(errors).toEqual([])
    await page.close()
  })
})
