/** A headless Chromium that makes no connections of its own. */
import { type Browser, chromium, type Page } from 'playwright-core'

const QUIET = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--no-first-run',
  '--disable-gpu',
]

export function openBrowser(): Promise<Browser> {
  const executablePath = process.env['CHROMIUM']
  if (executablePath === undefined) throw new Error('run it by `npm run test:browser`')
  return chromium.launch({ executablePath, args: QUIET })
}

export interface OpenPage {
  readonly page: Page
  /** Errors of scripts, and violations of the Content-Security-Policy. A test must end with none. */
  readonly errors: readonly string[]
}

export async function openPage(browser: Browser, url: string): Promise<OpenPage> {
  const page = await browser.newPage({ viewport: { width: 1_200, height: 900 } })
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') errors.push(message.text())
  })
  await page.goto(url)
  return { page, errors }
}
