/** The dashboard's edits and actions beside an application that changes the same data. */
import { once } from 'node:events'
import type { Browser, Page } from 'playwright-core'
import { EtcdClient } from 'quorate/client'
import { openTables, PermanentError, queue, type Tables, table } from 'quorate/tables'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { testCluster } from '../../process/support/cluster.js'
import { openBrowser } from './support/browser.js'
import {
  button,
  expectInView,
  expectMessage,
  loseNext,
  ODD,
  ODD_SHOWN,
  openDashboard,
  POLL,
  slowDoubleClick,
} from './support/dashboard.js'

const layout = {
  rows: table<unknown>(),
  events: table<unknown>(),
  many: table<number>(),
  mail: queue<string>(),
}
/** These fields make the row's dialog taller than the window. */
const FILLER = Object.fromEntries(Array.from({ length: 25 }, (_, n) => [`field${n}`, n]))

let browser: Browser
let cluster: LocalCluster
let client: EtcdClient
let db: Tables<typeof layout>
beforeAll(async () => {
  browser = await openBrowser()
  const flags = ['--dashboard', 'write']
  cluster = await testCluster({ nodes: 1, flags, dumpLogsOnFailure: false })
  client = new EtcdClient({ endpoints: cluster.endpoints })
  db = openTables(client, layout, { onError() {} })
})
afterAll(async () => {
  await db?.close({ graceMs: 0 })
  client?.close()
  await Promise.all([browser?.close(), cluster?.close()])
})

const open = (hash: string) => openDashboard(browser, `http://${cluster.endpoint('n1')}/${hash}`)
const setRow = (id: string, row: unknown) => db.write(({ rows }) => rows.set(id, row))
const getRow = (id: string) => db.read(({ rows }) => rows.get(id))
const getKey = async (key: string) => {
  const found = await client.get(key)
  return found === null ? undefined : Buffer.from(found.value).toString()
}

async function replaceIn(page: Page, from: string, to: string): Promise<void> {
  const editor = page.locator('textarea')
  await editor.fill((await editor.inputValue()).replace(from, to))
}

async function openRow(id: string) {
  const opened = await open(`#tables?name=rows&search=${id}`)
  await button(opened.page, id).click()
  return opened
}

async function openKey(typed: string) {
  const opened = await open('#keys')
  await opened.page.getByRole('searchbox').fill(typed)
  await button(opened.page, 'Open').click()
  return opened
}

describe.each([
  {
    noun: 'row',
    path: 'save-row',
    set: (id: string, name: string) => setRow(id, { name, ...FILLER }),
    get: async (id: string) => Object(await getRow(id)).name,
    remove: (id: string) => db.write(({ rows }) => rows.delete(id)),
    open: openRow,
  },
  {
    noun: 'key',
    path: 'v3/kv/txn',
    set: (id: string, name: string) => client.put(id, name),
    get: getKey,
    remove: (id: string) => client.delete(id),
    async open(id: string) {
      const opened = await openKey(id)
      await button(opened.page, 'Edit').click()
      return opened
    },
  },
])('saving a $noun', ({ noun, path, set, get, remove, open }) => {
  const edit = async (id: string) => {
    await set(id, 'old')
    const { page } = await open(id)
    await replaceIn(page, 'old', 'mine')
    return page
  }

  it('overwrites only by its own button, and only the version that is shown', async () => {
    const page = await edit('a')
    await set('a', ODD)
    const conflict = `Nothing was saved: the ${noun} was changed in the meantime.`
    await slowDoubleClick(button(page, 'Save'), () => page.getByText(conflict).waitFor())
    await button(page, 'Save').click()
    await expectMessage(page, conflict)
    await expectInView(page.locator('.editor .difference .good'))
    expect(await get('a')).toBe(ODD)
    await set('a', 'unseen')
    const shown = () => page.locator('.editor .difference', { hasText: 'unseen' }).waitFor()
    await slowDoubleClick(button(page, 'Overwrite'), shown)
    expect(await get('a')).toBe('unseen')
    await button(page, 'Overwrite').click()
    await expect.poll(() => get('a'), POLL).toBe('mine')
  })

  it('deletes a changed version, or creates a deleted one, only by its own button', async () => {
    const page = await edit('b')
    await set('b', 'theirs')
    await button(page, 'Delete').click()
    await expectMessage(page, `Nothing was deleted: the ${noun} was changed`)
    expect(await get('b')).toBe('theirs')
    await button(page, 'Delete this version').click()
    await expect.poll(() => get('b'), POLL).toBeUndefined()

    const other = await edit('c')
    await remove('c')
    await button(other, 'Save').click()
    await expectMessage(other, `Nothing was saved: the ${noun} was deleted`)
    await button(other, 'Save').click()
    await button(other, 'Save').waitFor()
    expect(await get('c')).toBeUndefined()
    await button(other, 'Create again').click()
    await expect.poll(() => get('c'), POLL).toBe('mine')
  })

  it.each([
    ['Save', 'saved', 'mine'],
    ['Delete', 'deleted', undefined],
  ])('finds out the outcome of %s after a lost request or response', async (verb, done, value) => {
    const page = await edit('d')
    await loseNext(page, path, 'request')
    await button(page, verb).click()
    await expectMessage(
      page,
      `${noun} has not been ${done} so far. It is safe to press ${verb} again`,
    )
    expect(await get('d')).toBe('old')
    await loseNext(page, path, 'response')
    await button(page, verb).click()
    await expectMessage(page, `The confirmation was lost, but the ${noun} was ${done}.`)
    expect(await get('d')).toBe(value)
  })

  it('creates nothing again that was deleted after a save without a response', async () => {
    const page = await edit('e')
    await loseNext(page, path, 'response', () => remove('e'))
    await button(page, 'Save').click()
    await expectMessage(page, `the ${noun} was deleted since. It may have been saved before that.`)
    expect(await get('e')).toBeUndefined()
  })

  it('finds out that a frozen node has executed a save after it timed out', async () => {
    const page = await edit('f')
    cluster.node('n1').process.pause()
    onTestFinished(() => cluster.node('n1').process.resume())
    await button(page, 'Save').click()
    await expectMessage(page, `the ${noun} may have been saved. Checking`)
    cluster.node('n1').process.resume()
    // The node may also drop the request, since its connection has closed.
    const outcome = page.getByText(/confirmation was lost|safe to press Save again/)
    if ((await outcome.textContent())?.includes('again')) await page.keyboard.press('Control+Enter')
    await expect.poll(() => get('f'), POLL).toBe('mine')
  })

  it('keeps what is typed while a save is in flight', async () => {
    const page = await edit('h')
    await loseNext(page, path, 'response', () => replaceIn(page, 'mine', 'later'))
    await button(page, 'Save').click()
    await expectMessage(page, `The ${noun} was saved, but without what you have typed since.`)
    expect(await get('h')).toBe('mine')
    await button(page, 'Save').click()
    await button(page, 'Overwrite').click()
    await expect.poll(() => get('h'), POLL).toBe('later')
  })

  it('asks before Back discards an edit', async () => {
    await set('g', 'old')
    const { page } = await open('g')
    const url = page.url()
    await page.evaluate(
      `history.replaceState(null, '', '#links'); history.pushState(null, '', ${JSON.stringify(url)})`,
    )
    await replaceIn(page, 'old', 'mine')
    page.removeAllListeners('dialog').once('dialog', (dialog) => dialog.dismiss())
    await Promise.all([page.waitForEvent('dialog'), page.evaluate('history.back()')])
    await page.waitForURL(url)
    expect(await page.locator('textarea').inputValue()).toContain('mine')
    page.once('dialog', (dialog) => dialog.accept())
    await page.evaluate('history.back()')
    await page.getByRole('heading', { name: 'Links' }).waitFor()
  })
})

describe('a row', () => {
  it('is merged by path, and a later change of the same field is a new conflict', async () => {
    const rowOf = (name: string, zip: number) => ({ address: { [ODD]: name, zip }, ...FILLER })
    await setRow('m', rowOf('old', 1))
    const { page } = await openRow('m')
    await replaceIn(page, 'old', 'mine')
    await setRow('m', rowOf('old', 2))
    await button(page, 'Save').click()
    await button(page, 'Save only my fields').waitFor()
    await setRow('m', rowOf('theirs', 2))
    await button(page, 'Save only my fields').click()
    await expectMessage(page, 'Nothing was saved: the row was changed again.')
    await expectMessage(page, `You have also changed address.${ODD_SHOWN}.`)
    expect(await getRow('m')).toEqual(rowOf('theirs', 2))
    await setRow('m', rowOf('theirs', 3))
    await button(page, 'Save only my fields').click()
    await expect.poll(() => getRow('m'), POLL).toEqual(rowOf('mine', 3))
  })

  it('keeps its dates when they move, and a new row has them too', async () => {
    const dates = Array.from({ length: 15 }, (_, n) => new Date(Date.UTC(2030, 0, n + 2)))
    const [first] = dates
    await db.write(({ events }) => events.set('a', { dates, nested: { at: first } }))
    const { page, asked } = await open('#tables?name=events')
    await button(page, 'a').click()
    await replaceIn(page, '[', '[Date("2030-01-01T00:00Z"),')
    await page.getByLabel('Expires').fill('never')
    await button(page, 'Save').click()
    const stored = (id: string) => expect.poll(() => db.read(({ events }) => events.get(id)), POLL)
    await stored('a').toEqual({ dates: [new Date('2030-01-01'), ...dates], nested: { at: first } })

    await page.getByRole('searchbox').fill('nothing')
    await page.getByText('0 rows found').waitFor()
    await button(page, 'New row').click()
    await page.getByRole('dialog').getByLabel('Key').fill('b')
    await replaceIn(page, '[]', '["2030-01-01T00:00:00Z"]')
    await button(page, 'Save').click()
    await stored('b').toEqual({ dates: [expect.any(String)], nested: { at: expect.any(Date) } })
    expect(asked).toEqual([expect.stringContaining('A time in dates is not written as Date')])
  })

  it('shows why it is rejected inside the window', async () => {
    await setRow('r', FILLER)
    const { page } = await openRow('r')
    await page.getByLabel('Expires').fill(ODD.replace('\n', ''))
    await button(page, 'Save').click()
    await expectMessage(page, /expires must be a time.*<img src=x/)
  })
})

describe('a table', () => {
  it('starts the next page at its top', async () => {
    await db.write(({ many }) => {
      for (let n = 100; n < 220; n++) many.set(`k${n}`, n)
    })
    const { page } = await open('#tables?name=many')
    await button(page, 'k149').scrollIntoViewIfNeeded()
    await button(page, 'Next').click()
    await expectInView(button(page, 'k150'))
  })

  it('is not shown as empty if its name is misspelt', async () => {
    const { page } = await open(`#tables?name=${encodeURIComponent(ODD)}`)
    await expectMessage(page, `No table or queue ${ODD_SHOWN} was ever written`)
  })
})

describe('a key', () => {
  it('is created and found by the notation in which it is listed', async () => {
    const { page, asked } = await open('#keys')
    await button(page, 'New key').click()
    await page.getByLabel('Name').fill(ODD_SHOWN)
    await page.getByLabel('New value').fill('one')
    await button(page, 'Save').click()
    await expect.poll(() => getKey(ODD), POLL).toBe('one')
    await client.put(ODD_SHOWN, 'two')
    await page.getByRole('searchbox').fill('<img')
    const labels = () => page.locator('.tree button').allTextContents()
    await expect.poll(labels, POLL).toEqual([ODD_SHOWN, ODD_SHOWN.replace('\\', '\\\\')])
    await button(page, 'Edit').click()
    await button(page, 'Delete').click()
    await expect.poll(() => getKey(ODD), POLL).toBeUndefined()
    expect(asked).toEqual([`Delete the key ${ODD_SHOWN}?`])
  })

  it('is followed while the search shows other keys', async () => {
    await client.put('followed', 'first')
    const { page } = await openKey('followed')
    await page.locator('pre.value', { hasText: 'first' }).waitFor()
    await page.getByRole('searchbox').fill('other')
    await client.put('followed', 'second')
    await page.locator('pre.value', { hasText: 'second' }).waitFor()
    await client.delete('followed')
    await expectMessage(page, 'This key was deleted.')
  })

  it('stays in a list of several pages after a write', async () => {
    await Promise.all(Array.from({ length: 210 }, (_, n) => client.put(`list/${100 + n}`, '')))
    const { page } = await open('#keys')
    await page.getByRole('searchbox').fill('list/')
    await button(page, 'Show more').click()
    await client.put('list/999', '')
    await page.locator('.tree').getByText('list/999').waitFor()
    expect(await page.locator('.tree li').count()).toBe(211)
  })
})

describe('an action on jobs', () => {
  const counts = () => db.read(({ mail }) => mail.counts())
  const add = (ids: readonly string[], at?: Date) =>
    db.write(({ mail }) => {
      for (const id of ids) mail.add('text', { id, at })
    })
  const idsOf = (name: string, length: number) => Array.from({ length }, (_, n) => name + n)
  const addDead = async (ids: readonly string[]) => {
    const worker = db.work('mail', () => Promise.reject(new PermanentError('failed')))
    await add(ids)
    await expect.poll(counts, POLL).toMatchObject({ waiting: 0, running: 0 })
    await worker.close()
  }
  const openJobs = (state: string) => {
    onTestFinished(async () => {
      for (const state of ['waiting', 'delayed', 'dead'] as const) {
        const jobs = await db.read(({ mail }) => mail.list({ state }))
        await db.write(({ mail }) => Promise.all(jobs.map(({ id }) => mail.cancel(id))))
      }
    })
    return open(`#tables?name=mail&state=${state}`)
  }
  /** Runs `meanwhile` while the next confirmation is open, and returns the confirmation's text. */
  const confirmAfter = async (page: Page, name: string, meanwhile: () => Promise<unknown>) => {
    page.removeAllListeners('dialog')
    const asking = page.waitForEvent('dialog')
    const clicking = button(page, name).first().click()
    const dialog = await asking
    await meanwhile()
    await dialog.accept()
    await clicking
    return dialog.message()
  }

  it.each([
    ['waiting', 'Cancel all', 'Cancelled', (ids: string[]) => add(ids, new Date(1_000))],
    ['delayed', 'Cancel all', 'Cancelled', (ids: string[]) => add(ids, new Date('2100-01-01'))],
    ['dead', 'Cancel all', 'Cancelled', addDead],
    ['dead', 'Retry all', 'Retried', addDead],
  ] as const)(
    'skips %s jobs that arrive while "%s" is confirmed',
    async (state, name, done, put) => {
      await put(idsOf('seen', 2))
      const { page } = await openJobs(state)
      expect(await confirmAfter(page, name, () => put(idsOf('new', 40)))).toContain(
        `2 ${state} jobs`,
      )
      await expectMessage(page, `${done} 2 jobs.`)
      const left = await db.read(({ mail }) => mail.list({ state }))
      expect(left.map(({ id }) => id).sort()).toEqual(idsOf('new', 40).sort())
    },
  )

  it('retries one job on a double click, and reports it in a long list', async () => {
    await addDead([ODD, ...idsOf('z', 20)])
    const { page } = await openJobs('dead')
    const gone = () => page.getByRole('link', { name: '20 Dead', exact: true }).waitFor()
    await slowDoubleClick(button(page, 'Retry').first(), gone)
    await expectMessage(page, `Retried ${ODD_SHOWN}.`)
    await button(page, 'Retry').last().click()
    await expectMessage(page, 'Retried z9.')
    expect(await counts()).toMatchObject({ waiting: 2, dead: 19 })
    await loseNext(page, 'retry-jobs', 'response')
    await button(page, 'Retry').last().click()
    await expectMessage(page, 'The last request may have been executed')
  })

  it('does not cancel a waiting job that has started, or was replaced', async () => {
    await add([ODD])
    const { page } = await openJobs('waiting')
    await confirmAfter(page, 'Cancel', () => db.write(({ mail }) => mail.add('new', { id: ODD })))
    await expectMessage(page, `Nothing was cancelled: ${ODD_SHOWN} has started or changed`)
    await page.getByText('"new"').waitFor()
    await confirmAfter(page, 'Cancel all', async () => {
      const worker = db.work('mail', (_, { signal }) => once(signal, 'abort'), { claimMs: 3_000 })
      onTestFinished(() => worker.close())
      await expect.poll(counts, POLL).toMatchObject({ running: 1 })
    })
    await expectMessage(page, 'Cancelled 0 jobs. Skipped 1 job that had started or changed')
    await page.getByRole('link', { name: '1 Running' }).click()
    expect(await confirmAfter(page, 'Cancel all', async () => {})).toContain('run to its end')
    await expectMessage(page, 'A running handler is signalled to abort')
    expect(await counts()).toMatchObject({ running: 0 })
  })
})
