/** Opens the dashboard in a laptop's window, checks its messages, and loses its requests. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { expect, onTestFinished } from 'vitest'
import { MAIN } from '../../../process/support/cluster.js'

const LAPTOP = { width: 1_366, height: 650 }
const PHONE = { width: 375, height: 667 }
const { SCREENSHOTS } = process.env
export const POLL = { timeout: 20_000 }
/** Text with HTML, quotes and a newline, and how a message shows it. */
export const ODD = `<img src=x onerror=alert(1)>"'\nend`
export const ODD_SHOWN = ODD.replace('\n', '\\n')

export const button = (page: Page, name: string): Locator =>
  page.getByRole('button', { name, exact: true })

/** Opens a page that accepts all confirmations, and lists their texts in `asked`. */
export async function openDashboard(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<{ readonly page: Page; readonly asked: readonly string[] }> {
  const page = await browser.newPage({ viewport: LAPTOP, ...options })
  const [errors, asked]: [string[], string[]] = [[], []]
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('dialog', (dialog) => {
    asked.push(dialog.message())
    return dialog.accept()
  })
  onTestFinished(async () => {
    await page.close()
    expect(errors).toEqual([])
  })
  await page.goto(url)
  return { page, asked }
}

/**
 * Waits for a message. It must lie inside the window with nothing above it, and have created no
 * element. With SCREENSHOTS=DIR, this saves the page at a laptop's and a phone's size.
 */
export async function expectMessage(page: Page, text: string | RegExp, timeout = POLL.timeout) {
  const message = page.getByText(text).first()
  await message.waitFor({ timeout }).catch(async (cause) => {
    const shown = await page.locator('.notice, .verdict').allTextContents()
    throw new Error(`expected ${text}, but the page says ${JSON.stringify(shown)}`, { cause })
  })
  await expectInView(message)
  expect(await page.locator('img[src=x]').count()).toBe(0)
  if (SCREENSHOTS === undefined) return
  for (const viewport of [PHONE, LAPTOP]) {
    await page.setViewportSize(viewport)
    await saveScreenshot(page, String(text))
  }
}

export async function saveScreenshot(page: Page, title: string): Promise<void> {
  const name = `${title.replace(/\W+/g, '-').slice(0, 60)}-${page.viewportSize()?.width}.png`
  if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, name) })
}

export async function expectInView(element: Locator): Promise<void> {
  const isInView = () =>
    element.evaluate((one) => {
      // Test the top and bottom edge. A hit test also finds clipping by a dialog that scrolls.
      const [first] = one.getClientRects()
      const last = [...one.getClientRects()].at(-1)
      const isHit = (x: number, y: number) => one.contains(one.ownerDocument.elementFromPoint(x, y))
      return (
        isHit(first.left + first.width / 2, first.top + 2) &&
        isHit(last.left + last.width / 2, last.bottom - 2)
      )
    })
  await expect.poll(isInView, { message: `${element} is in view`, timeout: 5_000 }).toBe(true)
}

/** Clicks twice at one position. The second click waits until the page has reacted to the first. */
export async function slowDoubleClick(target: Locator, reaction: () => Promise<unknown>) {
  const { mouse } = target.page()
  await target.click()
  await reaction()
  await mouse.down({ clickCount: 2 })
  await mouse.up({ clickCount: 2 })
}

/** Loses the next request to `path`, or its response. `meanwhile` runs before the page notices. */
export async function loseNext(
  page: Page,
  path: string,
  what: 'request' | 'response',
  meanwhile: () => Promise<unknown> = async () => {},
): Promise<void> {
  await page.route(
    `**/dashboard/${path}`,
    async (route) => {
      if (what === 'response') await route.fetch()
      await meanwhile()
      await route.abort('connectionreset')
    },
    { times: 1 },
  )
}

export async function startCommand(...flags: string[]) {
  const child = spawn(process.execPath, [MAIN, 'tables', 'dashboard', ...flags], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const exited = once(child, 'exit')
  const [url] = await Promise.race([once(createInterface(child.stdout), 'line'), exited])
  if (typeof url !== 'string') throw new Error(`the command ended with ${url}`)
  const stop = () => {
    child.kill('SIGINT')
    return exited
  }
  return { url, stop }
}
