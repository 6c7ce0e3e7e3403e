// Writes docs/playground.png: the lesson in which a leader is left with a minority. It needs a build and Chromium.
//   node scripts/playground-picture.mjs
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { chromium } from 'playwright-core'
import { onPath } from './on-path.mjs'

const ROOT = join(import.meta.dirname, '..')

const words = [join(ROOT, 'bin/quorate.js'), 'sim', '--seed', '1', '--open']
const command = spawn(process.execPath, words)
const address = once(createInterface(command.stdout), 'line')
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? onPath('chromium'),
  args: [
    ...['--disable-background-networking', '--disable-component-update', '--disable-gpu'],
    // The picture is in the package, and coloured edges of letters would enlarge it.
    '--disable-lcd-text',
  ],
})
try {
  const [url] = await address
  const page = await browser.newPage({
    viewport: { width: 1_100, height: 1_500 },
    deviceScaleFactor: 0.75,
  })
  await page.goto(url.replace(/#.*/, ''))
  await page.getByLabel('Speed').selectOption('Fast')
  await page.getByLabel('Lesson', { exact: true }).selectOption('stale-leader')
  const next = page.getByRole('button', { name: 'Next', exact: true })
  for (const step of [2, 3]) {
    await next.click()
    await page.getByText(`${step} of 5`, { exact: true }).waitFor()
  }
  await next.waitFor()
  const { y, height } = await page.locator('.stage').boundingBox()
  const clip = { x: 0, y: y - 5, width: 1_100, height: height + 15 }
  await page.screenshot({ path: join(ROOT, 'docs/playground.png'), clip })
} finally {
  await browser.close()
  command.kill()
  await once(command, 'exit')
}
