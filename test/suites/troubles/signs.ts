/** What an operator sees of a cluster: `quorate status`, and the alerts that promtool finds in its real metrics. */
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import { join, resolve } from 'node:path'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import { stringify } from 'yaml'
import { LocalCluster, type LocalOptions } from '../../../src/cli/local/cluster.js'
import { dumpLogs, quorate, type Ran } from '../../process/support/cluster.js'

const ALERTS = resolve(import.meta.dirname, '../../../deploy/helm/quorate/alerts.yaml')
export const POLL = { timeout: 150_000, interval: 500 }

/** With the default timeouts, as operators have them. It starts no node. */
export async function prepared(options: LocalOptions = {}): Promise<LocalCluster> {
  const cluster = await LocalCluster.create(options)
  onTestFailed(() => dumpLogs(cluster))
  onTestFinished(() => cluster.close())
  return cluster
}

export async function started(options: LocalOptions = {}): Promise<LocalCluster> {
  const cluster = await prepared(options)
  for (const node of cluster.nodes) node.start()
  await ready(cluster)
  return cluster
}

export async function ready({ nodes }: LocalCluster): Promise<void> {
  await Promise.all(nodes.map((node) => node.ready()))
}

/** Runs a command against all nodes, unless it names its endpoints. */
export function run({ endpoints, tls }: LocalCluster, ...args: string[]): Promise<Ran> {
  const files = tls && ['--cacert', tls.caFile, '--cert', tls.certFile, '--key', tls.keyFile]
  const where = args.includes('--endpoints') ? [] : ['--endpoints', endpoints.join()]
  return quorate([...args, ...where, ...(files ?? [])])
}

interface Sign {
  readonly what: RegExp
  readonly cause: RegExp
  readonly next: RegExp
}

/** Waits until `status` has such a problem before its table, and returns that run. */
export async function statusNames(
  cluster: LocalCluster,
  { what, cause, next }: Sign,
  ...flags: string[]
): Promise<Ran> {
  const block = new RegExp(
    `^(CRITICAL|WARNING): .*${what.source}.*\n  cause: .*${cause.source}.*\n  next: .*${next.source}[^]*^name +endpoint`,
    'm',
  )
  let last: Ran | undefined
  const ask = async () => {
    last = await run(cluster, 'status', ...flags)
    return last.stdout
  }
  await expect.poll(ask, POLL).toMatch(block)
  if (process.env.SHOW_STATUS) console.log(last!.stdout + last!.stderr)
  return last!
}

/** Waits until `status --check` passes. */
export async function recovers(cluster: LocalCluster, ...flags: string[]): Promise<void> {
  await expect
    .poll(() => run(cluster, 'status', '--check', ...flags), POLL)
    .toMatchObject({ code: 0, stdout: expect.stringMatching(/^name +endpoint/) })
}

/** The value of each series, with the labels that Prometheus adds. */
export type Scrape = ReadonlyMap<string, number>

export async function scrape(
  cluster: LocalCluster,
  urls = cluster.nodes.map(({ clientUrl }) => clientUrl),
): Promise<Scrape> {
  const series = new Map<string, number>()
  for (const url of urls) {
    const text = await page(cluster, `${url}/metrics`)
    for (const [name, value] of scrapeOf(new URL(url).host, text)) series.set(name, value)
  }
  return series
}

/** `text`: null if the instance does not answer. */
export function scrapeOf(instance: string, text: string | null, job = 'quorate'): Scrape {
  const target = `job="${job}",instance="${instance}"`
  const series = new Map<string, number>([[`up{${target}}`, text === null ? 0 : 1]])
  for (const [, name, labels, value] of (text ?? '').matchAll(
    /^((?:etcd|quorate)_\w+)(?:\{(.*)\})? (\S+)$/gm,
  ))
    series.set(`${name}{${target}${labels ? `,${labels}` : ''}}`, Number(value))
  return series
}

export function sumOf(scraped: Scrape, name: string): number {
  return [...scraped].reduce((sum, [key, value]) => sum + (key.startsWith(name) ? value : 0), 0)
}

function page({ tls }: LocalCluster, url: string): Promise<string | null> {
  const [ca, cert, key] = (tls ? [tls.caFile, tls.certFile, tls.keyFile] : []).map((file) =>
    readFileSync(file),
  )
  const options = { ca, cert, key, agent: false, signal: AbortSignal.timeout(10_000) }
  return new Promise((done) =>
    (tls ? httpsGet : httpGet)(url, options)
      .on('response', (response) =>
        response.toArray().then(
          (parts) => done(parts.join('')),
          () => done(null),
        ),
      )
      .on('error', () => done(null)),
  )
}

interface Replay {
  /** Between two scrapes. */
  readonly everySeconds?: number
  /** The last scrape is repeated for so long. Only ages grow meanwhile. */
  readonly holdMinutes?: number
}

/** Returns the alerts that fire at any time while Prometheus gets these scrapes. */
export async function alertsIn(
  { root }: Pick<LocalCluster, 'root'>,
  scrapes: readonly Scrape[],
  { everySeconds = 60, holdMinutes = 30 }: Replay = {},
): Promise<string[]> {
  const repeats = Math.ceil((holdMinutes * 60) / everySeconds)
  const rules = readFileSync(ALERTS, 'utf8')
  const names = [...new Set(scrapes.flatMap((one) => [...one.keys()]))]
  const series = names
    .filter((name) => rules.includes(name.slice(0, name.indexOf('{'))))
    .map((name) => {
      const values = scrapes.map((one) => one.get(name) ?? 'stale')
      // Tables report 0 if nothing is due.
      const isNone = name.startsWith('quorate_tables_') && values.at(-1) === 0
      const growth = name.includes('_age_seconds') && !isNone ? everySeconds : 0
      const held = values.at(-1) === 'stale' ? '' : `+${growth}x${repeats}`
      return { series: name, values: values.join(' ') + held }
    })
  const seconds = (scrapes.length - 1 + repeats) * everySeconds
  const expr = `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[${seconds}s]))`
  // promtool lists what fires only as the difference to what is expected.
  const query = { expr, eval_time: `${seconds}s`, exp_samples: [] }
  const interval = `${everySeconds}s`
  const tests = [{ interval, input_series: series, promql_expr_test: [query] }]
  const file = join(root, 'alerts-test.yaml')
  writeFileSync(file, stringify({ rule_files: [ALERTS], evaluation_interval: interval, tests }))
  const { failed, text } = await new Promise<{ failed: boolean; text: string }>((done) =>
    execFile('promtool', ['test', 'rules', file], (error, stdout, stderr) =>
      done({ failed: error !== null, text: `${stdout}${stderr}${error?.message}` }),
    ),
  )
  const firing = new Set([...text.matchAll(/\{alertname="(\w+)"\}/g)].map(([, name]) => name!))
  if (failed && firing.size === 0) throw new Error(text)
  return [...firing].sort()
}

/** Returns the alerts that fire if the cluster stays as it is now. */
export async function alertsNow(cluster: LocalCluster, replay?: Replay): Promise<string[]> {
  return alertsIn(cluster, [await scrape(cluster)], replay)
}
