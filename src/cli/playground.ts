/** Serves the playground on a loopback port of its own. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pagesFolder } from '../node/pages.js'
import { PAGE_HEADERS, sendFile } from '../server/dashboard/files.js'
import { print } from './output.js'

export const PLAYGROUND = join(pagesFolder(), 'playground')

/** The loopback host names. Accepting only these in the Host header prevents DNS rebinding. */
const OWN_HOST = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/

/** Serves the playground until the process is stopped. `data` has further files, by URL path. */
export async function servePlayground(
  link: string,
  data: ReadonlyMap<string, Uint8Array> = new Map(),
): Promise<never> {
  const server = createServer((request, response) => {
    const name = request.url?.replace(/[?#].*$/, '').slice(1) || 'index.html'
    const bytes = data.get(name)
    if (bytes !== undefined && !OWN_HOST.test(request.headers.host ?? ''))
      response.writeHead(403).end()
    else if (bytes !== undefined)
      response
        .writeHead(200, { ...PAGE_HEADERS, 'Content-Type': 'application/octet-stream' })
        .end(bytes)
    else
      sendFile(PLAYGROUND, name, request, response).then(
        (isSent) => {
          if (!isSent) response.writeHead(404).end()
        },
        () => response.destroy(),
      )
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(0, '127.0.0.1', resolve)
  })
  const { port } = server.address() as AddressInfo
  print(`http://127.0.0.1:${port}/#${link}`)
  print('Open this address in a browser. Ctrl-C ends it.')
  return new Promise(() => {})
}
