// Writes docs/tables.png: the tab "Tables" on examples/accounts. It needs a build, Node 24 and Chromium.
//   node scripts/tables-picture.mjs
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { chromium } from 'playwright-core'
import { openTables, PermanentError } from 'quorate/tables'
import * as accounts from '../examples/accounts/accounts.ts'
import { onPath } from './on-path.mjs'

const ROOT = join(import.meta.dirname, '..')
const TEAMS = ['design', 'support', 'sales', 'research']
const USERS = 284

const folder = mkdtempSync(join(tmpdir(), 'quorate-picture-'))
const dataDir = join(folder, '.data')
const db = openTables({ dataDir }, accounts.layout, { onError() {} })
// It waits until the indexes are ready.
await db.read(({ users }) => users.by.email.count(), { timeoutMs: 60_000 })
await db.write((tx) => {
  for (let n = 0; n < USERS; n++) {
    const [team, joined] = [TEAMS[n % TEAMS.length], new Date(Date.now() - n * 12_345_678)]
    const id = accounts.signUp(tx, {
      email: `user${n}@example.org`,
      name: `User ${n}`,
      team,
      joined,
    })
    if (n % 6 === 0) accounts.logIn(tx, id)
  }
})
accounts.start(db, (to) => {
  if (/^user(17|104|201)@/.test(to)) throw new PermanentError(`550 no mailbox ${to}`)
})
for await (const { waiting, running } of db.watch(({ mail }) => mail.counts()))
  if (waiting + running === 0) break

const words = [join(ROOT, 'bin/quorate.js'), 'tables', 'dashboard', '--data-dir', '.data']
const command = spawn(process.execPath, words, { cwd: folder })
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? onPath('chromium'),
  args: ['--disable-background-networking', '--disable-component-update', '--disable-gpu'],
})
try {
  const [url] = await once(createInterface(command.stdout), 'line')
  const page = await browser.newPage({ viewport: { width: 1_220, height: 690 } })
  await page.goto(`${url}#tables?name=users`)
  await page.getByLabel('Search and sort by').selectOption('team')
  await page.getByRole('searchbox').fill('support')
  await page.getByText(`${USERS / TEAMS.length} rows found`).waitFor()
  await page.getByRole('searchbox').blur()
  await page.screenshot({ path: join(ROOT, 'docs/tables.png') })
} finally {
  await browser.close()
  command.kill()
  await once(command, 'exit')
  await db.close()
  rmSync(folder, { recursive: true })
}
