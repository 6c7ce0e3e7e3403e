/** The tab "Tables" on the example application, from `quorate tables dashboard` and from a node. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { EtcdClient } from 'quorate/client'
import { openTables, PermanentError, type Tables, table } from 'quorate/tables'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import * as accounts from '../../../examples/accounts/accounts.js'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { quorate, testCluster } from '../../process/support/cluster.js'
import { openBrowser, openPage } from './support/browser.js'
import { startCommand } from './support/dashboard.js'

type NoteKey = string | number | [string, number]
const layout = { ...accounts.layout, notes: table<unknown, NoteKey>() }
const MARKUP = '<img src=x onerror=alert(1)>'
const POLL = { timeout: 20_000 }
const JOINED = new Date('2030-01-01T00:00:00.000Z')

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

/** `refusals`: so many requests are expected to fail, which the browser reports as errors. */
async function open(url: string, refusals = 0): Promise<Page> {
  const { page, errors } = await openPage(browser, url)
  page.on('dialog', (dialog) => (dialog.type() === 'confirm' ? dialog.accept() : dialog.dismiss()))
  onTestFinished(async () => {
    await page.close()
    const refused = errors.filter((text) => text.startsWith('Failed to load resource'))
    expect(errors.filter((text) => !refused.includes(text))).toEqual([])
    expect(refused.length).toBeLessThanOrEqual(refusals)
  })
  return page
}

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
const card = (page: Page, hasText: string | RegExp) => page.locator('.cards li', { hasText })
const keysIn = (page: Page) => page.locator('tbody th, .cards h3').allTextContents()
const shows = (page: Page, keys: string[]) => expect.poll(() => keysIn(page), POLL).toEqual(keys)
const idOf = (n: number) => `u${String(n).padStart(3, '0')}`

async function addUsers(db: Tables<typeof layout>, count: number): Promise<void> {
  await db.write(({ users }) => {
    for (let n = 0; n < count; n++) {
      const team = n % 40 === 0 ? 'red' : 'blue'
      users.set(idOf(n), { email: `user${n}@example.org`, name: `User ${n}`, team, joined: JOINED })
    }
  })
  // It waits until both indexes are ready.
  await db.read(({ users }) => Promise.all([users.by.email.count(), users.by.team.count()]))
}

describe('`quorate tables dashboard` beside a program with only a directory', () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-tab-'))
  let db = openTables({ dataDir }, layout, { onError() {} })
  let command: Awaited<ReturnType<typeof startCommand>>
  const at = (name: string, refusals = 0) => open(`${command.url}#tables?name=${name}`, refusals)
  const user = (id: string) => db.read(({ users }) => users.get(id))
  const counts = () => db.read(({ mail }) => mail.counts())
  beforeAll(async () => {
    await addUsers(db, 120)
    command = await startCommand('--data-dir', dataDir)
  })
  afterAll(async () => {
    await command?.stop()
    await db.close({ graceMs: 0 })
    rmSync(dataDir, { recursive: true })
  })

  it('shows rows in pages, in both orders, and follows changes', async () => {
    const page = await open(command.url)
    const ids = Array.from({ length: 120 }, (_, n) => idOf(n))
    await shows(page, ids.slice(0, 50))
    expect(await page.locator('thead th').allTextContents()).toEqual(
      'Key email name team joined'.split(' '),
    )
    await page.getByText('120 rows').waitFor()
    for (const from of [50, 100]) {
      await button(page, 'Next').click()
      await shows(page, ids.slice(from, from + 50))
    }
    await button(page, 'Previous').click()
    await shows(page, ids.slice(50, 100))
    await db.write((tx) => accounts.edit(tx, 'u060', { name: 'Changed elsewhere' }))
    await page.getByRole('cell', { name: 'Changed elsewhere' }).waitFor()
    await button(page, 'Descending').click()
    await shows(page, ids.slice(70).reverse())
  })

  it('shows a long key whole where the window is wide enough', async () => {
    const key = 'account-0b0e2f6c-5d0a-4c53-9a57-3f1c7d1e8a42'
    await db.write(({ users }) =>
      users.set(key, { email: 'long@example.org', name: 'L', team: 'blue', joined: JOINED }),
    )
    onTestFinished(() => db.write(({ users }) => users.delete(key)))
    const page = await at('users')
    const isCut = async (width: number) => {
      await page.setViewportSize({ width, height: 800 })
      return button(page, key).evaluate((one) =>
        [one, one.parentElement!].some((box) => box.scrollWidth > box.clientWidth),
      )
    }
    expect([await isCut(1_280), await isCut(400)]).toEqual([false, true])
  })

  it('searches by key and by index', async () => {
    const page = await at('users')
    const search = page.getByRole('searchbox')
    await search.fill('u119')
    await shows(page, ['u119'])
    await page.getByLabel('Search and sort by').selectOption('email')
    await page.getByText('0 rows found').waitFor()
    await search.fill('user7@')
    await shows(page, ['u007'])
    await page.getByLabel('Search and sort by').selectOption('team')
    for (const text of ['re', JSON.stringify(['red', JOINED])]) {
      await search.fill('green')
      await shows(page, [])
      await search.fill(text)
      await shows(page, ['u000', 'u040', 'u080'])
    }
  })

  it('tells numbers, texts and tuples apart as keys', async () => {
    const keys: NoteKey[] = [42, '42', '7up', ['a', 1]]
    await db.write(({ notes }) => keys.map((key, n) => notes.set(key, n)))
    const page = await at('notes')
    await shows(page, ['42', '"42"', '7up', '["a",1]'])
    for (const [text, found] of [
      ['42', '42'],
      ['7', '7up'],
      ['"4"', '"42"'],
      ['["a"]', '["a",1]'],
    ] as const) {
      await page.getByRole('searchbox').fill(text)
      await shows(page, [found])
    }
    await button(page, '["a",1]').click()
    await page.getByLabel('Row as JSON').fill('30')
    await button(page, 'Save').click()
    await page.getByRole('cell', { name: '30' }).waitFor()
    expect(await db.read(({ notes }) => notes.get(['a', 1]))).toBe(30)
    await db.clear('notes')
  })

  it('edits a field by the keyboard, and keeps its Date and indexes right', async () => {
    const page = await at('users')
    await page.getByRole('cell', { name: 'user1@example.org' }).dblclick()
    await page.getByText("cannot be checked against your application's schema").waitFor()
    await page.keyboard.type('ada@example.org')
    await page.keyboard.press('Control+Enter')
    await page.getByRole('cell', { name: 'ada@example.org' }).waitFor()
    const find = (email: string) => db.read((view) => accounts.findUser(view, email))
    expect(await find('ada@example.org')).toMatchObject({ name: 'User 1', joined: JOINED })
    expect(await find('user1@example.org')).toBeUndefined()

    await button(page, 'u002').press('Enter')
    await page.getByLabel('Row as JSON').waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    expect(await page.locator(':focus').textContent()).toBe('u002')
  })

  it('does not overwrite or delete a change that was made meanwhile', async () => {
    const page = await at('users')
    await page.getByRole('cell', { name: 'User 3', exact: true }).dblclick()
    await page.getByLabel('Row as JSON').waitFor()
    await page.keyboard.type('Mine')
    await db.write((tx) => accounts.edit(tx, 'u003', { team: 'green' }))
    await button(page, 'Save').click()
    await page.getByText('Nothing was saved: the row was changed in the meantime').waitFor()
    await page.getByText('+   "team": "green"').waitFor()
    await db.write((tx) => accounts.edit(tx, 'u003', { team: 'gold' }))
    await button(page, 'Delete').click()
    await page.getByText('Nothing was deleted').waitFor()
    expect(await user('u003')).toMatchObject({ name: 'User 3', team: 'gold' })
    await button(page, 'Save').click()
    await button(page, 'Overwrite').click()
    await page.getByRole('cell', { name: 'Mine' }).waitFor()
  })

  it('keeps its search, asks before it loses something, and saves only changed fields', async () => {
    const page = await at('users')
    await page.setViewportSize({ width: 1_200, height: 600 })
    await page.getByRole('searchbox').fill('u008')
    await shows(page, ['u008'])
    await page.reload()
    await shows(page, ['u008'])
    await page.getByRole('cell', { name: 'User 8' }).dblclick()
    await page.getByLabel('Row as JSON').waitFor()
    await page.keyboard.type('Only this')
    const asked: string[] = []
    page.removeAllListeners('dialog').on('dialog', (dialog) => {
      asked.push(dialog.message())
      return dialog.dismiss()
    })
    await page.keyboard.press('Escape')
    await page.getByLabel('Expires').fill('2020-01-01T00:00:00Z')
    await button(page, 'Save').click()
    expect(asked).toEqual(['Close without saving?', expect.stringContaining('in the past')])
    await page.getByLabel('Expires').fill('')
    await db.write((tx) => accounts.edit(tx, 'u008', { team: 'green' }))
    await page.keyboard.press('Control+Enter')
    const { y = 999, height = 0 } = (await button(page, 'Save only my fields').boundingBox()) ?? {}
    expect(y + height).toBeLessThan(600)
    await db.write((tx) => accounts.edit(tx, 'u008', { team: 'gold' }))
    await button(page, 'Save only my fields').click()
    await page.getByRole('cell', { name: 'Only this' }).waitFor()
    expect(await user('u008')).toMatchObject({ name: 'Only this', team: 'gold', joined: JOINED })
  })

  it('says why an edit is refused', async () => {
    const page = await at('users', 4)
    await button(page, 'u004').click()
    const editor = page.getByLabel('Row as JSON')
    const [text, before] = [await editor.inputValue(), await user('u004')]
    for (const [wrong, reason] of [
      [text.slice(1), 'the row is not valid JSON'],
      [text.replace('user4@', 'user5@'), 'the index email is unique'],
      [text.replace(JOINED.toJSON(), 'tomorrow'), 'value.joined must be a time'],
      [text.replace('"blue"', '7234567890123456789'), 'would be rounded'],
    ] as const) {
      await editor.fill(wrong)
      await button(page, 'Save').click()
      await page.getByRole('alert').getByText(reason).waitFor()
    }
    expect(await user('u004')).toEqual(before)
  })

  it('adds and deletes a row, but replaces none by adding', async () => {
    const page = await at('users')
    await button(page, 'u000').waitFor()
    await button(page, 'New row').click()
    const editor = page.getByLabel('Row as JSON')
    const blank = await editor.inputValue()
    await editor.fill(blank.replace('""', '"new@example.org"').replace('""', '"New"'))
    await page.getByRole('dialog').getByLabel('Key').fill('u005')
    await button(page, 'Save').click()
    await page.getByText('a row with this key exists').waitFor()
    await page.getByRole('dialog').getByLabel('Key').fill('a')
    await button(page, 'Save').click()
    await button(page, 'a').click()
    expect(await user('a')).toMatchObject({ name: 'New', joined: expect.any(Date) })
    await button(page, 'Delete').click()
    await button(page, 'a').waitFor({ state: 'detached' })
    expect(await db.read((view) => accounts.findUser(view, 'new@example.org'))).toBeUndefined()
  })

  it('keeps the expiry of an edited row, and moves its timer with it', async () => {
    const token = await db.write((tx) => accounts.logIn(tx, 'u001'))
    const page = await at('sessions')
    await page.getByRole('cell', { name: 'u001' }).dblclick()
    await page.getByLabel('Row as JSON').waitFor()
    await page.keyboard.type('u002')
    await button(page, 'Save').click()
    await page.getByRole('row', { name: /u002 in (29|30) days/ }).waitFor()
    await button(page, token).click()
    await page.getByLabel('Expires').fill(new Date(Date.now() + 1_000).toJSON())
    await button(page, 'Save').click()
    // The count includes an expired row until the program deletes it.
    await page.getByRole('link', { name: 'sessions 0' }).waitFor()
  })

  it('shows jobs by state with their errors, and retries and cancels them', async () => {
    const add = (id: string, at?: Date) =>
      db.write(({ mail }) => mail.add({ to: 'ada@example.org', text: id }, { id, at }))
    const failing = db.work('mail', () => Promise.reject(new PermanentError('no such mailbox')))
    const dead = Array.from({ length: 30 }, (_, n) => `dead-${10 + n}`)
    await Promise.all(dead.map((id) => add(id)))
    await expect.poll(counts, POLL).toMatchObject({ dead: 30 })
    await failing.close()
    await add('old', new Date(Date.now() - 3_600_000))
    await add('later', new Date(Date.now() + 7_260_000))

    const page = await at('users')
    await page.getByRole('link', { name: /^A job of mail has waited for 6\d min/ }).waitFor()
    await page.getByRole('link', { name: 'The queue mail has 30 dead jobs.' }).click()
    await page.getByText(/The oldest job has waited for 6\d min/).waitFor()
    await shows(page, dead.slice(0, 25))
    await page.getByText('no such mailbox', { exact: true }).first().click()
    await page.getByText('tables.test.ts').first().waitFor()
    await button(page, 'Retry').first().click()
    await page.getByText('Retried dead-10.').waitFor()
    await button(page, 'Next').click()
    await card(page, 'dead-39').getByText('Cancel').click()
    await page.getByRole('link', { name: '28 Dead', exact: true }).waitFor()
    await button(page, 'Retry all').click()
    await page.getByText('Retried 28 jobs.').waitFor()
    expect(await counts()).toEqual({ waiting: 30, delayed: 1, running: 0, dead: 0 })

    await page.getByRole('link', { name: '1 Delayed' }).click()
    await card(page, /later.*in 2 h/).waitFor()
    const signals: AbortSignal[] = []
    const hanging = db.work(
      'mail',
      (_mail, { signal }) => {
        signals.push(signal)
        return once(signal, 'abort')
      },
      { claimMs: 6_000 },
    )
    await page.getByRole('link', { name: '1 Running' }).click()
    await shows(page, ['old'])
    await page.getByRole('link', { name: '29 Waiting' }).click()
    await button(page, 'Cancel all').click()
    await page.getByText('Cancelled 29 jobs.').waitFor()
    await page.getByRole('link', { name: '1 Running' }).click()
    await card(page, 'old').getByText('Cancel').click()
    await expect.poll(() => signals.map(({ aborted }) => aborted), POLL).toEqual([true])
    await hanging.close()
    expect(await counts()).toEqual({ waiting: 0, delayed: 1, running: 0, dead: 0 })
  })

  it('shows crons with their next run and last failure', async () => {
    const workers = [
      db.cron('digest', '0 8 * * *', () => {}, { timezone: 'Asia/Tokyo' }),
      db.cron('broken', '* * * * * *', () => Promise.reject(new PermanentError(MARKUP))),
    ]
    onTestFinished(async () => void (await Promise.all(workers.map((one) => one.close()))))
    const page = await at('users')
    await page.getByRole('link', { name: 'Cron jobs' }).click()
    const digest = card(page, /digest.*0 8 \* \* \* Asia\/Tokyo.*08:00 .Asia.Tokyo., in .*none yet/)
    const [, stored] = await db.crons()
    expect(await digest.locator('time').getAttribute('datetime')).toBe(stored?.nextAt?.toJSON())
    await card(page, 'broken').getByText(MARKUP, { exact: true }).waitFor()
  })

  it('shows HTML and control characters in keys, rows and errors as text', async () => {
    const [odd, shown] = [`${MARKUP}\x1b[2J\u202e\x9b\n`, `${MARKUP}\\u001b[2J\\u202e\\u009b\\n`]
    const row = { [odd]: odd, nested: [odd] }
    const failing = db.work('mail', () => Promise.reject(new PermanentError(odd)))
    await db.write(({ notes, mail }) => {
      notes.set(odd, row)
      mail.add({ to: 'ada@example.org', text: odd }, { id: odd })
    })
    const page = await at('notes')
    const requireText = async () => {
      expect(await page.locator('img[src=x]').count()).toBe(0)
      expect(await page.locator('main').textContent()).not.toMatch(/[^\P{Cc}\n]|\u202e/u)
    }
    await page.getByRole('columnheader', { name: shown }).waitFor()
    await page.getByRole('cell', { name: shown, exact: true }).waitFor()
    await button(page, `"${shown}"`).click()
    const editor = page.getByLabel('Row as JSON')
    await editor.fill((await editor.inputValue()).replace('{', '{"more":1,'))
    await requireText()
    await button(page, 'Save').click()
    await page.getByRole('columnheader', { name: 'more' }).waitFor()
    expect(await db.read(({ notes }) => notes.get(odd))).toEqual({ more: 1, ...row })

    await page.getByRole('link', { name: 'The queue mail has 1 dead job.' }).click()
    await page.locator('.error').getByText(shown).click()
    await shows(page, [shown])
    await requireText()
    await failing.close()
  })

  it('fits a phone', async () => {
    for (const [name, control] of [
      ['users', 'Next'],
      ['mail', 'Retry'],
    ] as const) {
      const page = await at(name)
      await page.setViewportSize({ width: 375, height: 700 })
      const { x = 0, width = 999 } = (await button(page, control).boundingBox()) ?? {}
      expect(x + width).toBeLessThan(375)
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375)
    }
  })

  it('rejects requests without its key, from other pages and under other names', async () => {
    const url = new URL(command.url)
    const statusOf = (headers: Record<string, string>, path = '/dashboard/tables') =>
      new Promise((done, fail) =>
        request(url.origin + path, { method: 'POST', headers }, (response) =>
          done(response.resume().statusCode),
        )
          .on('error', fail)
          .end('{}'),
      )
    const own = { 'x-quorate-dashboard': url.searchParams.get('key') ?? '' }
    expect(await statusOf(own)).toBe(200)
    for (const headers of [
      {},
      { 'x-quorate-dashboard': '1' },
      { ...own, origin: 'http://other.example' },
      { ...own, host: `other.example:${url.port}` },
      { ...own, 'x-forwarded-for': '192.0.2.1' },
    ])
      expect(await statusOf(headers), JSON.stringify(headers)).toBe(403)
    expect(await statusOf(own, '/dashboard/v3/kv/range')).toBe(404)
    await (await open(url.origin, 99)).getByText('Open the full URL').waitFor()
    const second = await quorate(['tables', 'dashboard', '--data-dir', dataDir, '--port', url.port])
    expect(second).toMatchObject({ code: 1, stderr: expect.stringContaining('it is in use') })
  })

  it('only reads with --read-only, and ends with Ctrl-C', async () => {
    const reading = await startCommand('--data-dir', dataDir, '--read-only')
    onTestFinished(async () => void (await reading.stop()))
    const page = await open(`${reading.url}#tables?name=mail`, 99)
    await page.getByText('1 dead job', { exact: true }).waitFor()
    expect(await page.getByRole('button', { name: /Retry|Cancel/ }).count()).toBe(0)
    expect(await reading.stop()).toEqual([0, null])
    await page.getByText('The command does not respond.').waitFor()
  })

  it('goes on while the program is stopped, and lets it start again', async () => {
    const page = await at('users', 99)
    await page.getByRole('cell', { name: 'User 6', exact: true }).dblclick()
    await page.getByLabel('Row as JSON').waitFor()
    await page.keyboard.type('Saved alone')
    await db.close()
    await button(page, 'Save').click()
    await page.getByRole('cell', { name: 'Saved alone' }).waitFor()
    db = openTables({ dataDir }, layout)
    await db.write((tx) => accounts.edit(tx, 'u007', { name: 'After the restart' }))
    await page.getByRole('cell', { name: 'After the restart' }).waitFor()
    expect(await user('u006')).toMatchObject({ name: 'Saved alone' })
  })
})

describe("the tab of a node's own dashboard", () => {
  let cluster: LocalCluster
  let db: Tables<typeof layout>
  const urlOf = (hash = '') => `http://${cluster.endpoint('n1')}/${hash}`
  const start = async (mode: string) => {
    cluster = await testCluster({ nodes: 1, flags: ['--dashboard', mode] })
    const client = new EtcdClient({ endpoints: cluster.endpoints })
    db = openTables(client, layout, { prefix: '/shop/', onError() {} })
    onTestFinished(() => cluster.close())
    await addUsers(db, 3)
    db.work('mail', () => Promise.reject(new PermanentError('no such mailbox')))
    await db.write(({ mail }) => mail.add({ to: 'ada@example.org', text: '' }, { id: 'a' }))
    await expect.poll(() => db.read(({ mail }) => mail.counts()), POLL).toMatchObject({ dead: 1 })
    await db.close()
    client.close()
  }

  it('names dead jobs beside "Healthy", and by default only reads', async () => {
    await start('read')
    const page = await open(urlOf())
    const first = page.locator('.verdict.warn', { hasText: 'Healthy.' })
    await first.getByRole('link', { name: 'The queue mail has 1 dead job.' }).click()
    await page.getByText('no such mailbox', { exact: true }).waitFor()
    expect(await page.getByRole('button', { name: /Retry|Cancel/ }).count()).toBe(0)
    await page.getByRole('link', { name: 'users 3' }).click()
    await button(page, 'u001').click()
    await page.locator('pre.value', { hasText: '"name": "User 1"' }).waitFor()
    expect(await page.getByRole('button', { name: /Save|Delete|New row/ }).count()).toBe(0)
  })

  it('stops cancelling all jobs when it is told to', async () => {
    await start('write')
    await using other = openTables({ endpoints: cluster.endpoints }, layout, { prefix: '/shop/' })
    for (let batch = 0; batch < 4; batch++)
      await other.write(({ mail }) => {
        for (let n = 0; n < 500; n++) mail.add({ to: 'ada@example.org', text: '' })
      })
    const page = await open(urlOf('#tables?prefix=/shop/&name=mail&state=waiting'))
    await button(page, 'Cancel all').waitFor()
    // The node must not be done before the click on Stop.
    cluster.node('n1').process.pause()
    await button(page, 'Cancel all').click()
    await button(page, 'Stop').click()
    cluster.node('n1').process.resume()
    const report = await page.getByText(/^Stopped. Cancelled \d+ of 2,000 jobs/).textContent()
    const { waiting } = await other.read(({ mail }) => mail.counts())
    expect(report).toContain(`Cancelled ${2_000 - waiting} of`)
    await page.getByRole('link', { name: `${waiting.toLocaleString('en')} Waiting` }).waitFor()
    await button(page, 'Cancel all').click()
    await page.getByText(`Cancelled ${waiting.toLocaleString('en')} jobs.`).waitFor()
  })

  it('has the rights of the user who has logged in', async () => {
    await start('write')
    const call = (path: string, body: object) =>
      fetch(`http://${cluster.endpoint('n1')}/v3/auth/${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
      })
    for (const [name, permType, folder] of [
      ['root'],
      ['owner', 'READWRITE', '/shop'],
      ['reader', 'READ', '/shop'],
      ['other', 'READWRITE', '/other'],
    ]) {
      await call('user/add', { name, password: 'secret' })
      await call('role/add', { name })
      const perm = { permType, key: btoa(`${folder}/`), range_end: btoa(`${folder}0`) }
      if (folder !== undefined) await call('role/grant', { name, perm })
      await call('user/grant', { user: name, role: name })
    }
    expect((await call('enable', {})).status).toBe(200)
    const as = async (name: string) => {
      const page = await open(urlOf('#tables?prefix=/shop/&name=mail'), 99)
      await page.getByLabel('User').fill(name)
      await page.getByLabel('Password').fill('secret')
      await button(page, 'Log in').click()
      return page
    }

    const other = await as('other')
    await other.getByRole('alert').getByText('permission denied').waitFor()
    expect(await other.locator('main').textContent()).not.toMatch(/mail|users/)
    await other.close()
    const reader = await as('reader')
    await button(reader, 'Retry').click()
    await reader.getByRole('alert').getByText('permission denied').waitFor()
    await reader.close()
    const owner = await as('owner')
    await button(owner, 'Retry').click()
    await owner.getByRole('link', { name: '1 Waiting' }).waitFor()
    await owner.locator('.verdict.good', { hasText: 'Healthy.' }).waitFor()
    await owner.getByRole('link', { name: 'users 3' }).click()
    await owner.getByRole('cell', { name: 'User 1' }).dblclick()
    // More than other requests of the page may have.
    const large = { email: 'large@example.org', name: 'x'.repeat(100_000) }
    await owner.getByLabel('Row as JSON').fill(JSON.stringify(large))
    await button(owner, 'Save').click()
    await owner.getByRole('cell', { name: large.email }).waitFor()

    const flags = ['--endpoints', cluster.endpoint('n1'), '--user', 'reader:secret']
    const command = await startCommand(...flags, '--tables-prefix', '/shop/')
    onTestFinished(async () => void (await command.stop()))
    await (await open(command.url, 99)).getByRole('cell', { name: large.email }).waitFor()
  })
})
