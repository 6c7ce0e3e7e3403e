// `npm run build && node bench/transport.mjs [ROUNDS] [CLIENTS]`: CPU that a unary call costs the server, without any
// consensus behind it: this transport and Node's own HTTP/2 in turns, 300 bytes each way. Linux; needs Debian's
// nghttp2-client.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cpuOf } from './support/cpu.mjs'
import { report } from './support/report.mjs'

const CALLS = 100_000
const rounds = Number(process.argv[2] ?? 5)
const clients = Number(process.argv[3] ?? 100)
const [kind] = process.argv.slice(4)
if (kind !== undefined) await serve(kind)
else await measure()

/** In a process of its own. Prints its port. */
async function serve(which) {
  const answer = Buffer.alloc(300)
  if (which === 'ours') {
    const { createServer } = await import('../dist/rpc/server.js')
    const { CLIENT_PORT_LIMITS } = await import('../dist/rpc/limits.js')
    const asIs = { encode: (bytes) => bytes, decode: (bytes) => bytes }
    const method = { kind: 'unary', path: '/bench.Echo/Echo', request: asIs, response: asIs }
    const routes = [{ kind: 'unary', method, handler: () => answer }]
    const server = createServer({ routes, limits: CLIENT_PORT_LIMITS })
    console.log((await server.listen('127.0.0.1', 0)).port)
    return
  }
  const { createServer } = await import('node:http2')
  const server = createServer()
  const message = Buffer.concat([Buffer.from([0, 0, 0, 1, 44]), answer])
  server.on('stream', (stream) => {
    stream.on('error', () => {})
    stream.on('data', () => {})
    stream.on('end', () => {
      stream.respond(
        { ':status': 200, 'content-type': 'application/grpc' },
        { waitForTrailers: true },
      )
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }))
      stream.end(message)
    })
  })
  server.listen(0, '127.0.0.1', () => console.log(server.address().port))
}

async function measure() {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-transport-'))
  const body = join(dir, 'body')
  writeFileSync(body, Buffer.concat([Buffer.from([0, 0, 0, 1, 44]), Buffer.alloc(300)]))
  const names = ['ours', 'node:http2']
  const servers = await Promise.all(names.map(start))
  const results = names.map(() => [])
  try {
    // The first round compiles what is hot.
    for (let round = 0; round <= rounds; round++)
      for (const [i, { pid, port }] of servers.entries()) {
        const before = cpuOf([pid])
        await load(port, body)
        const us = (cpuOf([pid]) - before) / CALLS
        if (round > 0) results[i].push(us)
      }
  } finally {
    for (const { child } of servers) child.kill()
    rmSync(dir, { recursive: true })
  }
  for (const [i, name] of names.entries()) {
    const sorted = results[i].sort((a, b) => a - b)
    const median = sorted[Math.floor(sorted.length / 2)]
    report({ name, us: median })
    console.log(`${name.padEnd(12)}${median.toFixed(1)} µs a call (lowest ${sorted[0].toFixed(1)})`)
  }
}

async function start(name) {
  const words = [import.meta.filename, String(rounds), String(clients), name]
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  const port = await new Promise((resolve) =>
    child.stdout.once('data', (text) => resolve(Number(text))),
  )
  return { child, pid: child.pid, port }
}

/** Calls in a closed loop, on four connections. */
function load(port, body) {
  const url = `http://127.0.0.1:${port}/bench.Echo/Echo`
  const words = ['-n', CALLS, '-c', 4, '-m', Math.ceil(clients / 4), '-d', body]
  const headers = ['-H', 'content-type: application/grpc', '-H', 'te: trailers', url]
  return new Promise((resolve, reject) => {
    const child = spawn('h2load', [...words, ...headers].map(String))
    let text = ''
    child.stdout.on('data', (chunk) => {
      text += chunk
    })
    child.once('error', reject)
    child.once('close', () =>
      text.includes(`${CALLS} succeeded`) ? resolve() : reject(new Error(text)),
    )
  })
}
