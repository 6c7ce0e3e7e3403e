/** Real clusters get faults. Their recordings are saved, replayed and shown. */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { decodeFrames, encodeFrame, FRAME } from '../../../src/diagnostics/incident/format.js'
import { MAIN, quorate } from '../../process/support/cluster.js'
import { openBrowser, openPage } from './support/browser.js'
import { type Fault, SECRET, save, startCluster, strike, write } from './support/faults.js'

const SAMPLE = join(import.meta.dirname, '../../../examples/incident')

let browser: Browser
beforeAll(async () => {
  browser = await openBrowser()
})
afterAll(() => browser?.close())

/** Runs `quorate incident open`, and opens the address that it prints. */
async function openFiles(...args: string[]) {
  const server = spawn(process.execPath, [MAIN, 'incident', 'open', ...args])
  onTestFinished(() => void server.kill())
  let text = ''
  const address = await new Promise<string>((resolve, reject) => {
    server.stderr.on('data', (chunk) => reject(new Error(String(chunk))))
    server.stdout.on('data', (chunk) => {
      text += chunk
      const [found] = /^http:\S+(?=\n)/m.exec(text) ?? []
      if (found !== undefined) resolve(found)
    })
  })
  const { page, errors } = await openPage(browser, address)
  onTestFinished(() => page.close())
  await ringOf(page).waitFor()
  return { text, page, errors }
}

const ringOf = (page: Page) => page.getByRole('group', { name: /^The cluster/ })
const factsOf = (page: Page) => page.getByRole('definition').allTextContents()

/** Neither the texts nor their hashes, as bytes or as hex. */
function expectNone(secrets: readonly string[], files: readonly { readonly bytes: Buffer }[]) {
  const hashes = secrets.map((one) => createHash('sha256').update(one).digest())
  const digests = [...hashes, ...secrets.map((one) => Buffer.from(one, 'hex'))]
  const forms = digests.filter(({ length }) => length >= 8).map((one) => one.subarray(0, 8))
  for (const { bytes } of files)
    for (const form of [...secrets, ...forms, ...forms.map((one) => one.toString('hex'))])
      expect(bytes.includes(form), String(form)).toBe(false)
}

function storedAt(cluster: LocalCluster, name: string): string[] {
  const folder = join(cluster.node(name).dataDir, 'incidents')
  mkdirSync(folder, { recursive: true })
  return readdirSync(folder).filter((file) => file.endsWith('.incident'))
}

describe('an incident of a real cluster', () => {
  it.each<['raft' | 'pbft', Fault, string, string]>([
    ['raft', 'slow disk', 'slow disk of OLD', "because OLD's disk (took|had not finished)"],
    ['raft', 'cut link', 'cut links from OLD', 'because the links from OLD to .* were cut'],
    ['raft', 'killed leader', 'OLD was killed', 'stopped following OLD, because OLD was killed'],
    ['pbft', 'killed leader', 'OLD was killed', 'stopped following OLD, because OLD was killed'],
  ])(
    '%s, %s: is replayed to the same states, and names its cause',
    async (protocol, fault, cause, words) => {
      const cluster = await startCluster({ protocol, flags: ['--snapshot-count', '20'] })
      const { before, after } = await strike(cluster, fault)
      const { dir, files } = await save(cluster, 'saved')
      const { text, page, errors } = await openFiles(dir)
      expect(text).toMatch(new RegExp(`${words.replaceAll('OLD', before)}.* ${after} became`))
      expect(text.match(/: \d+ steps replayed to the recorded/g)).toHaveLength(cluster.nodes.length)
      expectNone([SECRET, `${SECRET}-key-0`, `${SECRET}-value-0`, await cluster.converged()], files)
      expect(await factsOf(page)).toEqual([
        expect.stringContaining(cause.replace('OLD', before)),
        expect.stringMatching(`^${after}, (term|view) \\d`),
        expect.stringMatching(/^(\d+\.\d s|\d+ ms)$/),
      ])
      await ringOf(page)
        .getByRole('button', { name: new RegExp(`^${after}: (leader|primary)`) })
        .waitFor()
      expect(await page.getByText('holds', { exact: true }).count()).toBe(4)
      expect(errors).toEqual([])
    },
  )

  it('is written by the nodes, listed, and opened from the dashboard', async () => {
    const cluster = await startCluster({ electionTimeoutMs: 600 })
    const before = await cluster.leader()
    const others = cluster.names.filter((name) => name !== before)
    cluster.node(before).process.child.kill('SIGUSR2')
    expect(await cluster.node(before).process.exited()).toBe(1)
    expect(storedAt(cluster, before)).toEqual([expect.stringContaining('-error-')])
    const after = await cluster.leader(others)
    cluster.node(before).start()
    await expect.poll(() => others.flatMap((name) => storedAt(cluster, name))).toHaveLength(2)
    const listed = await quorate(['incident', 'list', '--endpoints', cluster.endpoints.join()])
    expect(listed.stdout.match(/ (election|error) /g)).toHaveLength(3)
    expect((await save(cluster, 'all', ['--stored'])).files).toHaveLength(6)

    const { page, errors } = await openPage(browser, `http://${cluster.endpoint(after)}/#incidents`)
    onTestFinished(() => page.close())
    await page.getByRole('cell', { name: 'n1, n2, n3' }).waitFor()
    for (const name of ['Open', 'Open the last few minutes']) {
      const opened = page.waitForEvent('popup')
      await page.getByRole('button', { name, exact: true }).click()
      const shown = await opened
      await ringOf(shown).waitFor()
      const cause = name === 'Open' ? 'exited with an error' : 'was killed or crashed'
      expect(await shown.getByRole('region', { name: 'What happened' }).textContent()).toContain(
        `${before} ${cause}`,
      )
      await shown.close()
    }
    expect(errors).toEqual([])
  })

  it('is for root only while users are on, and has no password, token or name of a user', async () => {
    const cluster = await startCluster({ nodes: 1 })
    const at = ['--endpoints', cluster.endpoint('n1')]
    const [user, password] = [`${SECRET}-user`, `${SECRET}-password`]
    const [asRoot, asUser] = ['root', user].map((name) => ['--user', `${name}:${password}`])
    const run = async (...args: string[]) => {
      const ran = await quorate([...args, ...at])
      expect(ran.code, ran.stderr).toBe(0)
      return ran.stdout
    }
    await run('user', 'add', `root:${password}`)
    await run('user', 'add', `${user}:${password}`)
    await run('auth', 'enable')
    await run('put', SECRET, SECRET, ...asRoot!)
    const added = await run(
      'member',
      'add',
      'n2',
      '--learner',
      '--peer-urls',
      'http://127.0.0.1:1',
      ...asRoot!,
    )
    for (const who of [[], asUser!])
      for (const command of [['list'], ['save', '--dir', join(cluster.root, 'refused')]]) {
        const { code, stdout } = await quorate(['incident', ...command, ...at, ...who])
        expect([code === 0, stdout]).toEqual([false, ''])
      }
    const { dir, files } = await save(cluster, 'saved', asRoot)
    const [, token = ''] = /JOIN_TOKEN="?([^\s"]+)/.exec(added) ?? []
    const log = join(cluster.node('n1').dataDir, 'wal')
    const written = readdirSync(log)
      .map((name) => readFileSync(join(log, name), 'latin1'))
      .join()
    // The log has the hash of the join token, and those of the passwords.
    const hashes = written.match(/(?<=@)[0-9a-f]{64}|\$2[aby]\$\d\d\$.{53}/g) ?? []
    expect(token.length).toBeGreaterThan(16)
    expect(new Set(hashes.map(({ length }) => length))).toEqual(new Set([60, 64]))
    expectNone([SECRET, password, token, ...hashes], files)
    expect((await quorate(['incident', 'open', '--text', dir])).stdout).toContain(
      'replayed to the recorded',
    )
  })
})

describe('the cause of a real incident', () => {
  /** The data is in memory where that is possible, so that no disk is slow by chance. */
  async function begin(electionTimeoutMs = 1_000) {
    const parentDir = existsSync('/dev/shm') ? '/dev/shm' : null
    const cluster = await startCluster({ parentDir, electionTimeoutMs })
    const leader = await cluster.leader()
    const signal = (names: readonly string[], how: NodeJS.Signals) => {
      for (const name of names) cluster.node(name).process.child.kill(how)
    }
    const freeze = async (names: readonly string[], ms: number) => {
      signal(names, 'SIGSTOP')
      await sleep(ms)
      signal(names, 'SIGCONT')
    }
    const tell = async () => {
      await cluster.converged()
      const { dir } = await save(cluster, 'saved')
      const { stdout } = await quorate(['incident', 'open', '--text', dir])
      if (parentDir !== null) expect(stdout).not.toContain('disk')
      expect(stdout).not.toMatch(/links? from/)
      return {
        dir,
        text: stdout,
        paragraphs: stdout.split('\n').filter((line) => line.includes(' UTC ')),
      }
    }
    const followers = cluster.names.filter((name) => name !== leader)
    return { cluster, leader, followers, signal, freeze, tell }
  }

  it('is the event loop of a leader that is starved of CPU', async () => {
    const { cluster, leader, freeze, tell } = await begin()
    const stop = write(cluster, [leader], 0)
    for (let i = 0; i < 25; i++) await freeze([leader], 300).then(() => sleep(50))
    await stop()
    expect((await tell()).text).toMatch(
      new RegExp(`${leader}'s (event loop|process).* short of CPU`),
    )
  })

  it('is the entry that deletes many keys', async () => {
    const { cluster, leader, tell } = await begin(600)
    const client = new EtcdClient({ endpoints: [cluster.endpoint(leader)] })
    onTestFinished(() => client.close())
    for (let from = 0; from < 60_000; from += 500)
      await Promise.all(
        Array.from({ length: 500 }, (_, i) => client.put(`many/${from + i}`.padEnd(500, '.'), '')),
      )
    const stop = write(cluster, [leader])
    await quorate(['del', '--prefix', 'many/', '--endpoints', cluster.endpoint(leader)])
    await stop()
    expect((await tell()).text).toMatch(/took \S+ m?s to apply entry \d+.* waited for/)
  })

  it('is unknown for a leader that froze and was killed later', async () => {
    const { cluster, leader, signal, tell } = await begin()
    await sleep(1_000)
    signal([leader], 'SIGSTOP')
    await sleep(7_000)
    await cluster.node(leader).stop('SIGKILL')
    cluster.node(leader).start()
    const { text } = await tell()
    expect(text).toMatch(
      new RegExp(`why ${leader} was silent is unknown.*started again.* became leader`),
    )
    expect(text).not.toMatch(/killed|crashed/)
  })

  it.each(['frozen', 'ended'])('has both followers if both were %s', async (how) => {
    const { cluster, followers, freeze, tell } = await begin()
    await sleep(1_000)
    if (how === 'frozen') await freeze(followers, 4_000)
    else {
      await Promise.all(followers.map((name) => cluster.node(name).stop('SIGTERM')))
      await sleep(4_000)
      for (const name of followers) cluster.node(name).start()
    }
    await cluster.leader()
    const [worst] = (await tell()).paragraphs
    for (const name of followers)
      expect(worst).toContain(
        `${name}${how === 'frozen' ? "'s process stalled" : ' was stopped or killed'}`,
      )
  })

  it('is told once if it repeats, and the page begins with the worst', async () => {
    const { cluster, followers, freeze, tell } = await begin()
    const stop = write(cluster, cluster.names)
    for (let i = 0; i < 33; i++) {
      if (i === 20) await freeze(followers, 5_000)
      else await freeze([cluster.names[i % 3]!], 600)
      await sleep(400)
    }
    await stop()
    const { dir, paragraphs } = await tell()
    expect(paragraphs.length).toBeLessThan(9)
    expect(paragraphs[0]).toMatch(/stalled for [5-9]\.\d s/)
    expect(paragraphs.join()).toMatch(/the worst of \d\d such cases/)
    const { page, errors } = await openFiles(dir)
    const group = page.getByRole('group', { name: 'Episodes' })
    expect(await group.getByRole('button').count()).toBe(paragraphs.length)
    expect(await group.getByRole('button').first().getAttribute('aria-pressed')).toBe('true')
    expect(await group.evaluate((one) => one.scrollHeight - one.clientHeight)).toBe(0)
    expect(errors).toEqual([])
  })
})

describe('the sample incident', () => {
  const changed = (change: (header: string) => string) =>
    readdirSync(SAMPLE).map((name) => {
      const frames = decodeFrames(readFileSync(join(SAMPLE, name))).map((frame) => {
        if (frame.kind !== FRAME.header) return frame
        return { ...frame, payload: Buffer.from(change(Buffer.from(frame.payload).toString())) }
      })
      return {
        name,
        mimeType: 'application/octet-stream',
        buffer: Buffer.concat(frames.map(encodeFrame)),
      }
    })

  it('is stepped through, and its cursor moved', async () => {
    const { page, errors } = await openFiles(SAMPLE, '--replay-all')
    const [cause, leader = ''] = await factsOf(page)
    expect(cause).toMatch(/^cut links/)
    const elected = ringOf(page).getByRole('button', { name: `${leader.slice(0, 2)}: leader` })
    await elected.waitFor()
    await page.getByRole('button', { name: 'Back' }).click()
    await elected.waitFor({ state: 'detached' })
    await page.getByRole('button', { name: 'Step' }).click()
    await elected.waitFor()
    await page.getByRole('slider', { name: 'Cursor' }).fill('500')
    await elected.waitFor({ state: 'detached' })
    await page.getByLabel('Speed').selectOption('Fast')
    await page.getByRole('button', { name: 'Play' }).click()
    await elected.waitFor()
    expect(errors).toEqual([])
  })

  it('is not run again if it is of another build, and its names are shown as text', async () => {
    const { page, errors } = await openFiles(SAMPLE)
    const files = changed((header) =>
      header
        .replace(/"build":"\w+"/, '"build":"other"')
        .replaceAll(/"name":"(n\d)"/g, '"name":"<img src=$1>"'),
    )
    await page.getByLabel('Open recordings').setInputFiles(files)
    await page
      .getByText(/recorded by another build.*build other/)
      .first()
      .waitFor()
    await ringOf(page)
      .getByRole('button', { name: /^<img src=n\d>: leader/ })
      .first()
      .waitFor()
    expect([await page.locator('img').count(), await page.locator('td .entry').count()]).toEqual([
      0, 0,
    ])
    await page.getByRole('button', { name: 'Replay with this build' }).click()
    await page.locator('td .entry').first().waitFor()
    expect(errors).toEqual([])
  })
})
