/** Runs HAProxy or nginx on loopback, with a configuration from the manual. */
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { freePorts } from '../../support/ports.js'

/** The headings of the manual's configurations. */
export const RECIPES = ['HAProxy, TCP', 'nginx, TCP', 'nginx, gRPC'] as const
export type Recipe = (typeof RECIPES)[number]

export interface Backend {
  readonly endpoint: string
  readonly healthPort: number
}

export interface RunningProxy {
  readonly endpoint: string
  stop(): Promise<unknown>
}

/** The manual advises against HAProxy's gRPC mode because of other clients. Quorate's must still be safe. */
export const inGrpcMode = (haproxyRecipe: string): string =>
  haproxyRecipe
    .replace('mode tcp', 'mode http')
    .replace('bind :2379', '$& proto h2')
    .replace('rise 1', '$& proto h2')
    .replaceAll('port 2381', '$& check-proto h1')

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/proxies.md'), 'utf8')

/** `idleSeconds` replaces the default timeouts. `edit` changes the manual's text. */
export async function startProxy(
  recipe: Recipe,
  cluster: LocalCluster,
  backends: readonly Backend[],
  {
    idleSeconds,
    edit = String,
  }: { idleSeconds?: number | undefined; edit?: (text: string) => string } = {},
): Promise<RunningProxy> {
  const [port] = await freePorts(1)
  const endpoint = `127.0.0.1:${port}`
  let text = edit(PAGE.split(`\n## ${recipe}\n`)[1]!.split(/```.*\n/)[1]!)
  text = cluster.tls === null ? withoutTls(text) : withCertificates(text, cluster)
  text = text
    .replace(/(bind|listen) :?2379/, `$1 ${endpoint}`)
    .replace(/^(.*)10\.0\.0\.(\d):2379(.*)$/gm, (_, before, n, after: string) => {
      const backend = backends[n - 1]
      if (backend === undefined) return ''
      return before + backend.endpoint + after.replace('2381', `${backend.healthPort}`)
    })
  if (idleSeconds !== undefined)
    text = text
      .replace(/(timeout (client|server)) 50s/g, `$1 ${idleSeconds}s`)
      .replace('proxy_pass', `proxy_timeout ${idleSeconds}s; $&`)
      .replace('grpc_pass', `grpc_read_timeout ${idleSeconds}s; $&`)
  const file = join(cluster.root, `proxy-${port}.conf`)
  const isNginx = recipe.startsWith('nginx')
  writeFileSync(file, isNginx ? forNginx(text, file) : text)
  const proxy = new LocalProcess(
    isNginx ? ['/usr/sbin/nginx', '-e', 'stderr', '-c', file] : ['/usr/sbin/haproxy', '-f', file],
  )
  await cluster.until(`${recipe} listens`, async () => {
    if (!proxy.alive) throw new Error(`${recipe} has exited: ${proxy.log}`)
    return await accepts(port!)
  })
  return { endpoint, stop: () => proxy.stop('SIGKILL') }
}

function withoutTls(text: string): string {
  return text
    .replace(/^.*ssl_.*\n/gm, '')
    .replace(' ssl ', ' ')
    .replace('grpcs:', 'grpc:')
}

function withCertificates(text: string, { root }: LocalCluster): string {
  const folder = join(root, 'tls')
  const read = (name: string) => readFileSync(join(folder, name), 'utf8')
  writeFileSync(join(folder, 'server.pem'), read('n1.crt') + read('n1.tls.key'))
  writeFileSync(join(folder, 'proxy.pem'), read('client.crt') + read('client.tls.key'))
  return text.replaceAll('/etc/quorate', folder)
}

/** One process in the foreground, which writes only beside its configuration. */
function forNginx(text: string, file: string): string {
  const kinds = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  const paths = kinds.map((kind) => `${kind}_temp_path ${file}.${kind};`).join(' ')
  return `load_module /usr/lib/nginx/modules/ngx_stream_module.so;
daemon off; master_process off; pid ${file}.pid; error_log stderr;
events {}
${text.replace('http {', `http { access_log off; ${paths}`)}`
}

function accepts(port: number): Promise<true | null> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(null))
  })
}
