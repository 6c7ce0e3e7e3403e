// The machines of docs/tls.md, each with its own directory, and the operator's machine with the CA.
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import { LocalProcess, lastLines, WAIT_MS_MAX } from '../../../dist/cli/local/process.js'
import { Client, EtcdClient, readPbftTrust } from '../../../dist/client/index.js'

const QUORATE = [process.execPath, resolve('bin/quorate.js')]
const PAGE = readFileSync('docs/tls.md', 'utf8').replace(/\\\n +/g, '')
/** Each step of the guide must overlap with at least this many acknowledged writes. */
const WRITES_PER_STEP = 20

/** What an HTTP/2 client sends first: the preface, and an empty SETTINGS frame. */
const HELLO = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'

export const addressOf = (name) => `10.0.0.${name.slice(1)}`

export function section(heading) {
  return PAGE.split(`\n## ${heading}\n`)[1].split('\n#')[0]
}

/** Returns the commands in the code blocks of a section. */
export function commandsOf(heading) {
  return section(heading).match(/(?<=^ {4,})[a-z].*/gm)
}

/** Polls until `check` no longer throws. */
export async function eventually(check) {
  for (const ends = performance.now() + WAIT_MS_MAX; ; await sleep(200))
    try {
      return await check()
    } catch (error) {
      if (performance.now() > ends) throw error
    }
}

export class Site {
  root = mkdtempSync(join(tmpdir(), 'quorate-tls-'))
  /** The `serve` command of each node. */
  commands = new Map()
  nodes = new Map()
  #processes = []
  #clients = []
  #writing = null
  #isClosed = false
  #acknowledged = 0
  #failures = []

  constructor(protocol) {
    this.isPbft = protocol === 'pbft'
    this.members = this.isPbft ? ['n1', 'n2', 'n3', 'n4'] : ['n1', 'n2', 'n3']
    this.endpoints = this.members.map((name) => `${addressOf(name)}:2379`)
  }

  /** Returns a path on a machine. The operator's machine is `.`. */
  path(machine, file = '') {
    mkdirSync(join(this.root, machine), { recursive: true })
    return join(this.root, machine, file)
  }

  /** Copies files from the operator's machine. */
  copy(machine, ...files) {
    for (const file of files) cpSync(this.path('.', file), this.path(machine, basename(file)))
  }

  install(name, dir, machine = name) {
    this.copy(machine, `${dir}/${name}.crt`, `${dir}/${name}.tls.key`)
  }

  start(machine, line) {
    const words = line.split(/ +/)
    const command = words[0] === 'quorate' ? [...QUORATE, ...words.slice(1)] : words
    const started = new LocalProcess(line.includes(' > ') ? ['sh', '-c', line] : command, {
      cwd: this.path(machine),
    })
    this.#processes.push(started)
    return started
  }

  async attempt(machine, line) {
    const started = this.start(machine, line)
    return { code: await started.exited(), text: started.log }
  }

  async run(machine, line) {
    const { code, text } = await this.attempt(machine, line)
    assert.equal(code, 0, `${line}: ${text}`)
    return text
  }

  /** Runs a `quorate` command as the client alice. */
  asAlice(words) {
    const files = '--cacert ca.crt --cert alice.crt --key alice.tls.key'
    return this.run('alice', `quorate ${words} --endpoints ${this.endpoints} ${files}`)
  }

  /** Whether a port starts HTTP/2 for this certificate. Throws if it fails for a reason other than a rejection. */
  accepts(machine, name, address, caFile = 'ca.crt') {
    const [cert, key] = ['crt', 'tls.key'].map((end) =>
      readFileSync(this.path(machine, `${name}.${end}`)),
    )
    const ca = readFileSync(this.path('alice', caFile))
    const [host, port] = address.split(':')
    // Node's HTTP/2 client can wait forever after etcd's TLS alert.
    const socket = connect({ host, port: Number(port), ca, cert, key, ALPNProtocols: ['h2'] })
    return new Promise((done, fail) => {
      socket.on('secureConnect', () => socket.write(HELLO))
      socket.on('data', () => done(true))
      socket.on('close', () => done(false))
      socket.on('error', (error) =>
        /ECONNRESET|EPIPE|ALERT/.test(error.code) ? done(false) : fail(error),
      )
      socket.setTimeout(WAIT_MS_MAX, () => fail(new Error(`${address} does not respond`)))
    }).finally(() => socket.destroy())
  }

  serve(name) {
    this.nodes.set(name, this.start(name, this.commands.get(name)))
    return this.nodes.get(name)
  }

  ready(name) {
    return this.nodes.get(name).logs('ready to serve client requests')
  }

  async restart(name) {
    assert.equal(await this.nodes.get(name).stop('SIGTERM'), 0)
    this.serve(name)
    await this.ready(name)
  }

  async rollingRestart(first = 'n1') {
    for (const name of new Set([first, ...this.members])) {
      await this.restart(name)
      await this.writes()
    }
  }

  async clientOf(name) {
    const at = (file) => this.path(name, file)
    const tls = {
      caFile: at('ca.crt'),
      certFile: at(`${name}.crt`),
      keyFile: at(`${name}.tls.key`),
    }
    const options = { endpoints: this.endpoints, tls }
    const trust = { clusterFile: at('cluster.json'), keyFile: at(`${name}.key`) }
    const client = this.isPbft
      ? new Client({ ...options, pbft: await readPbftTrust(trust) })
      : new EtcdClient(options)
    this.#clients.push(client)
    return client
  }

  /** Lets alice write one key after another until `close`. */
  async startWriting() {
    const client = await this.clientOf('alice')
    const write = async () => {
      for (; !this.#isClosed; await sleep(20))
        await client.put(`load/${this.#acknowledged}`, 'x').then(
          () => this.#acknowledged++,
          (error) => this.#failures.push(error.message),
        )
    }
    this.#writing = write()
  }

  /** Waits for more writes, and checks that none has failed so far. */
  async writes() {
    const wanted = this.#acknowledged + WRITES_PER_STEP
    await eventually(() => assert.ok(this.#acknowledged >= wanted || this.#failures.length > 0))
    assert.deepEqual(this.#failures, [])
  }

  /** Checks with a new connection that every acknowledged write is stored. Returns their number. */
  async storedWrites() {
    await this.writes()
    const count = this.#acknowledged
    const { kvs } = await (await this.clientOf('alice')).range('load/', { prefix: true })
    const keys = new Set(kvs.map(({ key }) => Buffer.from(key).toString()))
    for (let i = 0; i < count; i++) assert.ok(keys.has(`load/${i}`), `load/${i} is lost`)
    return count
  }

  printLogs() {
    for (const [name, { log }] of this.nodes) console.log(`${name}:\n${lastLines(log, 8)}`)
  }

  async close() {
    this.#isClosed = true
    await Promise.all(this.#clients.map((client) => client.close()))
    await this.#writing
    await Promise.all(this.#processes.map((one) => one.stop('SIGKILL')))
    rmSync(this.root, { recursive: true })
  }
}
