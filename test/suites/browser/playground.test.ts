/** The playground in a browser, served on loopback ports by `quorate sim --open` and as static files. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { openBrowser, openPage } from './support/browser.js'
import { expectInView, saveScreenshot } from './support/dashboard.js'

const program = fileURLToPath(new URL('../../../bin/quorate.js', import.meta.url))
const SEED = ['--seed', '42', '--for', '1s']

let browser: Browser
let server: ChildProcess
/** The playground opened at a seed, or without one. */
let address = ''

beforeAll(async () => {
  browser = await openBrowser()
  server = spawn(process.execPath, [program, 'sim', ...SEED, '--open'])
  address = await new Promise((resolve) => {
    server.stdout?.once('data', (text) => resolve(String(text).split('\n')[0] ?? ''))
  })
})
afterAll(async () => {
  server?.kill()
  await browser?.close()
})

const nodeNamed = (page: Page, words: RegExp) =>
  page.getByRole('group', { name: /^The cluster/ }).getByRole('button', { name: words })

async function openPlayground(link: string) {
  const opened = await openPage(browser, `${address.replace(/#.*/, '')}#${link}`)
  await opened.page.getByLabel('Speed').selectOption('Fast')
  return opened
}

/** Resolves with a text that no longer changes: a step may be under way when the page pauses. */
async function settled(place: Locator): Promise<string> {
  let last = ''
  const isSame = async () => {
    const before = last
    last = (await place.textContent()) ?? ''
    return last === before
  }
  await expect.poll(isSame, { interval: 500 }).toBe(true)
  return last
}

describe('the playground', () => {
  it('isolates a leader, and shows the election of another one', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=3')
    const leader = nodeNamed(page, /: leader/)
    await leader.click()
    const [id = ''] = (await leader.getAttribute('aria-label'))?.split(':') ?? []
    await page.getByRole('button', { name: 'Isolate' }).click()
    await nodeNamed(page, new RegExp(`^(?!${id})n\\d: leader`)).waitFor()
    // The list keeps only the last events. When the click came decides the number of elections.
    await page.getByRole('button', { name: 'Pause', exact: true }).click()
    await page
      .getByText(/leads term ([3-9]|\d\d)/)
      .first()
      .waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it('splits the network along a line that is drawn', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=3')
    const box = await page.getByRole('group', { name: /^The cluster/ }).boundingBox()
    const { x = 0, y = 0, width = 0, height = 0 } = box ?? {}
    await page.mouse.move(x + 0.1 * width, y + 0.4 * height)
    await page.mouse.down()
    await page.mouse.move(x + 0.9 * width, y + 0.4 * height, { steps: 5 })
    await page.mouse.up()
    await page.getByText('partition: n2 n3 | n1').waitFor()
    expect(await page.locator('.link.cut').count()).toBe(2)
    expect(errors).toEqual([])
    await page.close()
  })

  it('returns to the same moment after steps back and forward', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=3')
    await nodeNamed(page, /: leader/).waitFor()
    await page.getByRole('button', { name: 'Pause', exact: true }).click()
    const hash = page.locator('footer code').last()
    const paused = await settled(hash)
    await page.getByRole('button', { name: 'Step' }).click()
    await expect.poll(() => hash.textContent()).not.toBe(paused)
    const before = await hash.textContent()
    await page.getByRole('button', { name: 'Back' }).click()
    await expect.poll(() => hash.textContent()).not.toBe(before)
    await page.keyboard.press('ArrowRight')
    await expect.poll(() => hash.textContent()).toBe(before)
    expect(errors).toEqual([])
    await page.close()
  })

  it('changes the view when the primary stops sending', async () => {
    const { page, errors } = await openPlayground('protocol=pbft&seed=4&nodes=4')
    await nodeNamed(page, /^n1: primary/).click()
    await page.getByLabel('This replica is').selectOption('silent')
    await nodeNamed(page, /^n2: primary/).waitFor()
    await page.getByText('all hold').waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it('plays a lesson by keyboard on a small screen, and keeps its step over a reload', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=3')
    await page.setViewportSize({ width: 1_366, height: 768 })
    await page.getByLabel('Lesson', { exact: true }).selectOption('figure-8')
    const next = page.getByRole('button', { name: 'Next', exact: true })
    await next.focus()
    for (let part = 1; part < 6; part++) {
      await page.getByText(`${part} of 6`, { exact: true }).waitFor()
      await next.waitFor()
      if (part === 4) {
        await page.waitForURL(/step=4&done/)
        await page.reload()
        await page
          .getByRole('row', { name: /^n3 down/ })
          .getByTitle('empty, term or view 3')
          .waitFor()
        const { y = 0, height = 0 } = (await page.getByRole('table').boundingBox()) ?? {}
        expect(y + height).toBeLessThan(768)
        await page.getByLabel('Speed').selectOption('Fast')
        await next.focus()
      }
      await page.keyboard.press('Enter')
    }
    await page.getByText('The lesson is over.').waitFor()
    await page.goBack()
    await expect.poll(() => page.getByLabel('Nodes', { exact: true }).inputValue()).toBe('3')
    expect(errors).toEqual([])
    await page.close()
  })

  it('keeps the focus after a kill, and opens the link of a paused run at its moment', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=1')
    await page.getByRole('option', { name: '1 node', exact: true }).waitFor({ state: 'attached' })
    await nodeNamed(page, /: leader/).click()
    await page.getByRole('button', { name: 'Pause', exact: true }).click()
    await page.getByRole('button', { name: 'Kill' }).press('Enter')
    await expect.poll(() => page.locator(':focus').allTextContents()).toEqual(['Start'])
    await page.waitForURL(/acted/)
    const footer = await page.locator('footer').textContent()
    await page.reload()
    await nodeNamed(page, /^n1: down/).waitFor()
    expect(await settled(page.locator('footer'))).toBe(footer)
    expect(errors).toEqual([])
    await page.close()
  })

  it('isolates a second node without reconnecting the first', async () => {
    const { page } = await openPlayground('protocol=raft&seed=1&nodes=5&at=100&ms=0')
    for (const name of [/^n4/, /^n5/]) {
      await nodeNamed(page, name).click()
      await page.getByRole('button', { name: 'Isolate' }).click()
    }
    await expect.poll(() => page.locator('.link.cut').count()).toBe(7)
    await page.close()
  })

  it('shows the network of the moment in its menu', async () => {
    const { page } = await openPlayground(
      'protocol=raft&seed=1&nodes=3&actions=90.network.30.0&at=100&ms=0',
    )
    const shown = () => page.getByRole('combobox', { name: /^Network/ }).inputValue()
    expect(await shown()).toBe('30 0')
    await page.getByTitle('Go back to this moment').last().click()
    await expect.poll(shown).toBe('0 0')
    await page.close()
  })

  it('plays and steps by keys after the pointer has used a control', async () => {
    const { page } = await openPlayground('protocol=raft&seed=1&nodes=3')
    const button = (name: string) => page.getByRole('button', { name, exact: true })
    await nodeNamed(page, /^n1/).click()
    await page.keyboard.press('Space')
    await button('Play').waitFor()
    await button('Client writes').click()
    await page.keyboard.press('Space')
    await button('Pause').waitFor()

    const menu = page.getByLabel('Lesson', { exact: true })
    await menu.click()
    for (const key of ['ArrowDown', 'Enter']) await page.keyboard.press(key)
    await button('Next').waitFor()
    const hash = page.locator('footer code').last()
    const before = await settled(hash)
    await page.keyboard.press('ArrowRight')
    await expect.poll(() => hash.textContent()).not.toBe(before)
    expect(await menu.inputValue()).toBe('election')
    await page.close()
  })

  it('returns to the end of the previous step of a lesson', async () => {
    const { page } = await openPlayground('protocol=raft&seed=1&nodes=3')
    await page.getByLabel('Lesson', { exact: true }).selectOption('figure-8')
    const next = page.getByRole('button', { name: 'Next', exact: true })
    await next.waitFor()
    const footer = await settled(page.locator('footer'))
    await next.click()
    await page.getByText('2 of 6', { exact: true }).waitFor()
    await page.getByRole('button', { name: 'Previous' }).click()
    await page.getByText('1 of 6', { exact: true }).waitFor()
    expect(await settled(page.locator('footer'))).toBe(footer)
    await page.close()
  })

  it('runs in a browser that blocks site data', async () => {
    const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=3')
    await page.addInitScript(
      `Object.defineProperty(window, 'localStorage', { get() { throw new Error('Access is denied') } })`,
    )
    await page.reload()
    await page.getByRole('button', { name: 'Theme: auto' }).click()
    await page.getByRole('button', { name: 'Theme: light' }).waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it('names a failed download, and starts again', async () => {
    const { page } = await openPlayground('protocol=raft&seed=1&nodes=3')
    await page.route('**/worker-*.js', (route) => route.abort(), { times: 1 })
    await page.reload()
    await page.getByText('a script could not be downloaded').waitFor()
    await page.getByRole('link', { name: 'start a new cluster' }).click()
    await expect.poll(() => page.locator('.node').count()).toBe(5)
    await page.close()
  })

  it('says what to do while no script has run', async () => {
    const { page } = await openPlayground('protocol=raft&seed=1&nodes=3')
    const advice = () => page.evaluate("getComputedStyle(document.body, '::before').content")
    await expect.poll(advice).toBe('none')
    await page.route('**/*.js', (route) => route.abort())
    await page.reload()
    expect(await advice()).toContain('reload the page')
    await page.close()
  })

  it('opens a seed with the same trace hash as `quorate sim`', async () => {
    const ran = spawnSync(process.execPath, [program, 'sim', ...SEED], { encoding: 'utf8' })
    const [, traceHash = ''] = /^trace hash (\w+)$/m.exec(ran.stdout) ?? []
    const { page, errors } = await openPage(browser, address)
    await page.getByRole('button', { name: 'To the end' }).click()
    await page.getByText('The run has ended, and every check passed').waitFor()
    await page.getByText(traceHash, { exact: true }).waitFor()
    expect(errors).toEqual([])
    await page.close()
  })

  it('shows no run for a link made by another build', async () => {
    const { page, errors } = await openPage(
      browser,
      `${address.replace(/#.*/, '')}#protocol=raft&seed=1&build=another`,
    )
    await page.getByText(/made by another build/).waitFor()
    expect(await page.locator('.node').count()).toBe(0)
    expect(errors).toEqual([])
    await page.close()
  })
})

describe('the playground as static files', () => {
  const FOLDER = new URL('../../../dist/web/playground/', import.meta.url)
  const PATH = '/quorate/'
  const TYPES: Record<string, string> = {
    '.html': 'text/html',
    '.js': 'text/javascript',
    '.css': 'text/css',
    '.svg': 'image/svg+xml',
  }

  /** Like GitHub Pages, it has the folder below a path, and none of a node's routes or headers. */
  async function serveFiles() {
    const missed: string[] = []
    const files = createServer(async ({ url = '' }, response) => {
      const name = url.slice(PATH.length) || 'index.html'
      const content =
        url.startsWith(PATH) && (await readFile(new URL(name, FOLDER)).catch(() => null))
      if (!content) missed.push(url)
      response.writeHead(content ? 200 : 404, { 'content-type': TYPES[extname(name)] ?? '' })
      response.end(content || '')
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void files.close().closeAllConnections())
    await once(files, 'listening')
    return { url: `http://127.0.0.1:${(files.address() as AddressInfo).port}${PATH}`, missed }
  }

  it('replaces a leader of Raft and a primary of PBFT below a path', async () => {
    const { url, missed } = await serveFiles()
    const { page, errors } = await openPage(browser, url)
    await page.getByLabel('Speed').selectOption('Fast')
    const leader = nodeNamed(page, /: leader/)
    await leader.click()
    const [id = ''] = (await leader.getAttribute('aria-label'))?.split(':') ?? []
    await page.getByRole('button', { name: 'Kill' }).click()
    await nodeNamed(page, new RegExp(`^(?!${id})n\\d: leader`)).waitFor()

    await page.getByLabel('Protocol').selectOption('pbft')
    await nodeNamed(page, /^n1: primary/).click()
    await page.getByLabel('This replica is').selectOption('silent')
    await nodeNamed(page, /^n2: primary/).waitFor()
    await page.getByText('all hold').waitFor()

    // The link to this run works on that server, too.
    await page.reload()
    await nodeNamed(page, /^n1: /).waitFor()
    expect(await page.getByLabel('Protocol').inputValue()).toBe('pbft')
    expect({ errors, missed }).toEqual({ errors: [], missed: [] })
    await page.close()
  })
})

it("shows a lesson's ring, and a chosen node's buttons, on a phone's screen", async () => {
  const { page, errors } = await openPlayground('protocol=raft&seed=1&nodes=5')
  onTestFinished(() => page.close())
  await page.setViewportSize({ width: 375, height: 667 })
  await page.evaluate('scrollTo(0, 0)')
  await page.getByLabel('Lesson', { exact: true }).selectOption({ index: 1 })
  const next = page.getByRole('button', { name: 'Next', exact: true })
  await next.waitFor()
  await expectInView(next)
  await expectInView(page.locator('.ring'))
  await saveScreenshot(page, 'lesson')
  await nodeNamed(page, /^n2/).click()
  await expectInView(page.getByRole('button', { name: 'Kill' }))
  await expectInView(page.locator('.ring'))
  await saveScreenshot(page, 'node')
  expect(errors).toEqual([])
})
