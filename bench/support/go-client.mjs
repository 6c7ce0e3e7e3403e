// etcd's own Go client as a load. Needs Debian's golang-go and golang-etcd-server-dev.
import { execFileSync, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

/** Gives the program's path, within `dir`. */
export function buildGoClient(dir, name = 'put') {
  const program = join(dir, name)
  execFileSync('go', ['build', '-o', program, join(import.meta.dirname, `../etcd-go/${name}.go`)], {
    // Debian's sources of etcd's client, as they are installed.
    env: { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' },
    stdio: 'inherit',
  })
  return program
}

/**
 * Requests in a closed loop. Gives what it counted: operations a second, ms, errors. `onWindow` runs when the time that counts
 * begins, after connections and a warm-up, and when it ends.
 */
export function runGoClient(
  program,
  endpoints,
  {
    clients = 100,
    connections = 0,
    op = 'put',
    valueBytes = 256,
    seconds = 5,
    tls = [],
    onWindow = () => {},
  } = {},
) {
  return new Promise((resolve, reject) => {
    const load = ['-clients', clients, '-op', op, '-value-bytes', valueBytes, '-for', `${seconds}s`]
    const words = ['-endpoints', endpoints.join(','), ...load, '-connections', connections, ...tls]
    const child = spawn(program, words.map(String), { stdio: ['ignore', 'pipe', 'inherit'] })
    let text = ''
    createInterface(child.stdout).on('line', (line) => {
      if (line === 'began' || line === 'ended') onWindow()
      else text += line
    })
    child.on('close', (code) =>
      code === 0 ? resolve(JSON.parse(text)) : reject(new Error(`exit ${code}`)),
    )
  })
}
