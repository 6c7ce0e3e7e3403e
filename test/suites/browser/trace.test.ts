/** The dashboard draws the trace of a write. */
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { openBrowser, openPage } from './support/browser.js'
import { startCluster, write } from './support/faults.js'

const OPTIONS = {
  electionTimeoutMs: 10_000,
  flags: ['--dashboard', 'write', '--heartbeat-interval', '100'],
}

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

async function openTab(cluster: LocalCluster, name: string): Promise<Page> {
  await cluster.healthy()
  const { page, errors } = await openPage(browser, `http://${cluster.endpoint(name)}/#trace`)
  onTestFinished(async () => {
    await page.close()
    expect(errors).toEqual([])
  })
  return page
}

async function trace(page: Page, outcome: 'Written' | 'Error'): Promise<void> {
  await page.getByLabel('Key').fill('hello')
  await page.getByLabel('Value').fill('wörld')
  await page.getByRole('button', { name: 'Write and trace' }).click()
  await page.getByText(outcome, { exact: true }).waitFor()
}

async function boxesOf(page: Page, selector: string) {
  const all = await page.locator(`.trace-lanes ${selector}`).all()
  return Promise.all(all.map(async (one) => (await one.boundingBox())!))
}

/** Returns each whole arrow as `message from to`, by the lanes in which its line begins and its head is. */
async function arrowsOf(page: Page): Promise<string[]> {
  const names = await page.locator('.lane .name').allTextContents()
  const lanes = await boxesOf(page, '.lane rect')
  const laneAt = (at: number) =>
    names[lanes.findIndex(({ y, height }) => y < at && at < y + height)]
  const titles = await page.locator('.step:has(.head) title').allTextContents()
  const heads = await boxesOf(page, '.head')
  return (await boxesOf(page, '.step:has(.head) .arrow')).map(({ y, height }, i) => {
    const to = laneAt(heads[i]!.y)
    const from = [laneAt(y), laneAt(y + height)].find((name) => name !== to)
    expect(titles[i]).toContain(` from ${from} to ${to}: `)
    return `${titles[i]!.split(' from ')[0]} ${from} ${to}`
  })
}

it('draws a write at a follower beside other writes', async () => {
  const cluster = await startCluster(OPTIONS)
  const leader = await cluster.leader()
  const [a = '', b] = cluster.names.filter((name) => name !== leader)
  const page = await openTab(cluster, a)
  const stopWriting = write(cluster, [a], 0)
  await trace(page, 'Written').finally(stopWriting)
  const replication = [a, b].flatMap((name) => [
    `AppendEntries ${leader} ${name}`,
    `acknowledgement ${name} ${leader}`,
  ])
  expect(await arrowsOf(page)).toEqual(
    expect.arrayContaining([`Forward ${a} ${leader}`, ...replication]),
  )
  const steps = page.getByRole('list', { name: 'Steps' })
  expect(await steps.getByText('appended as entry').count()).toBe(3)
  await steps.getByText('committed by').hover()
  await expect
    .poll(() => page.locator('.step:not(.faded) text').allTextContents())
    .toEqual(['committed'])
  const client = new EtcdClient({ endpoints: cluster.endpoints })
  onTestFinished(() => client.close())
  expect(Buffer.from((await client.get('hello'))!.value).toString()).toBe('wörld')
})

it('draws the dropped messages of a cut-off leader, and a node that does not answer', async () => {
  const cluster = await startCluster({ ...OPTIONS, electionTimeoutMs: 3_000 })
  const leader = await cluster.leader()
  const [a = '', b = ''] = cluster.names.filter((name) => name !== leader)
  const page = await openTab(cluster, leader)
  await trace(page, 'Written')
  await cluster.node(b).stop('SIGKILL')
  await cluster.client.setPartition(cluster.endpoint(leader), [a])
  await trace(page, 'Error')
  expect(await arrowsOf(page)).toEqual([])
  expect(await page.locator('.step:has(.cross) title').allTextContents()).toContain(
    `AppendEntries from ${leader} to ${a}: dropped by SetPartition`,
  )
  expect(await page.locator('.lane.unknown .name').allTextContents()).toEqual([b])
  expect(await page.getByRole('list', { name: 'Missing' }).textContent()).toContain(
    `no acknowledgement from ${a} and ${b}`,
  )
})

it('draws the phases of PBFT with all votes, and no label covers another', async () => {
  const cluster = await startCluster({ ...OPTIONS, protocol: 'pbft' })
  const primary = await cluster.leader()
  const page = await openTab(cluster, primary)
  await trace(page, 'Written')
  const { names } = cluster
  const votes = names.flatMap((from) =>
    names
      .filter((to) => to !== from)
      .flatMap((to) => [
        `${from === primary ? 'PrePrepare' : 'Prepare'} ${from} ${to}`,
        `Commit ${from} ${to}`,
      ]),
  )
  expect(await arrowsOf(page)).toEqual(expect.arrayContaining(votes))
  const labels = await boxesOf(page, '.step text')
  for (const one of labels) {
    const covering = labels.filter(
      ({ x, y }) => Math.abs(y - one.y) < 10 && x > one.x && x < one.x + one.width - 8,
    )
    expect(covering).toEqual([])
    expect(one.x + one.width).toBeLessThan(page.viewportSize()!.width)
  }
})

it('does not write from a dashboard that only reads', async () => {
  const cluster = await startCluster({ nodes: 1 })
  await (await openTab(cluster, 'n1')).getByText('This dashboard is read-only').waitFor()
  const { status } = await fetch(`${cluster.node('n1').clientUrl}/dashboard/trace`, {
    method: 'POST',
    headers: { 'x-quorate-dashboard': '1' },
    body: JSON.stringify({ key: 'a', value: '1' }),
  })
  expect(status).toBe(403)
})
