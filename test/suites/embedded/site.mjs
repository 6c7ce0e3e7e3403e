// The processes, keys and directories of one cluster of service.mjs, with TLS on all ports.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { reservePorts } from '../../../dist/cli/local/ports.js'
import { LocalProcess } from '../../../dist/cli/local/process.js'

export class Site {
  /** The newest process of each member, and the options that it was started with. */
  nodes = new Map()
  processes = []

  /** `project` has the package and the program. */
  static async create(project, protocol, folder) {
    const isPbft = protocol === 'pbft'
    const names = ['n1', 'n2', 'n3', ...(isPbft ? ['n4'] : [])]
    const [dir, ports] = [join(project, folder), await reservePorts()]
    const site = Object.assign(new Site(), { project, protocol, isPbft, names, dir, ports })
    mkdirSync(dir)
    const nodes = names.map((name) => `${name}=127.0.0.1`)
    await site.run(`pki --dir . --protocol ${protocol} --nodes ${nodes} --clients alice,service`)
    return site
  }

  address = (name) => `127.0.0.1:${this.ports.from + 2 * Number(name[1])}`
  endpoint = (name) => `127.0.0.1:${this.ports.from + 2 * Number(name[1]) + 1}`
  file = (name) => join(this.dir, name)

  /** The flags with which a command reaches these members. */
  at(...names) {
    return `--endpoints ${names.map(this.endpoint)} --cacert ca.crt --cert alice.crt --key alice.tls.key --command-timeout 60s`
  }

  command(line) {
    return this.#spawn(['node_modules/quorate/bin/quorate.js', ...line.split(' ')])
  }

  /** Returns what the command has printed. */
  async run(line) {
    const command = this.command(line)
    assert.equal(await command.exited(), 0, `${line}: ${command.log}`)
    return command.log.trim()
  }

  /** A restart keeps the options of the last start. */
  async start(name, more = {}, env = {}) {
    const pbft = {
      clusterFile: 'cluster.json',
      keyFile: `${name}.key`,
      clientKeyFile: 'service.key',
    }
    const options = {
      ...{ name, version: 1, protocol: this.protocol, dataDir: name, forward: true },
      ...{ listenPeer: this.address(name), listenClient: this.endpoint(name) },
      peers: Object.fromEntries([...this.names, name].map((one) => [one, this.address(one)])),
      tls: this.#tlsOf(name),
      // New members need a snapshot.
      limits: { snapshotEntries: 32, keepEntries: 8 },
      ...(this.isPbft ? { pbft } : {}),
      ...this.nodes.get(name)?.options,
      ...more,
    }
    const node = this.#spawn(['service.mjs', JSON.stringify(options)], env)
    this.nodes.set(name, Object.assign(node, { options }))
    await node.logs('the service runs')
  }

  /** One call at a time. */
  async call(name, ...message) {
    const node = this.nodes.get(name)
    node.child.send(message)
    const ended = node.ended.then(() => [{ error: 'it has ended' }])
    const [{ result, error }] = await Promise.race([once(node.child, 'message'), ended])
    if (error !== undefined) throw new Error(`${message[0]} on ${name}: ${error}`)
    return result
  }

  async client() {
    const { Client, readPbftTrust } = createRequire(this.file('x'))('quorate/client')
    const keys = { clusterFile: this.file('cluster.json'), keyFile: this.file('alice.key') }
    return new Client({
      endpoints: this.names.map(this.endpoint),
      tls: this.#tlsOf('alice'),
      commandTimeoutMs: 60_000,
      ...(this.isPbft ? { pbft: await readPbftTrust(keys) } : {}),
    })
  }

  async close() {
    await Promise.all(this.processes.map((one) => one.stop('SIGKILL')))
    this.ports.release()
  }

  #tlsOf(name) {
    const [certFile, keyFile, caFile] = [`${name}.crt`, `${name}.tls.key`, 'ca.crt'].map(this.file)
    return { certFile, keyFile, caFile }
  }

  #spawn([script, ...args], env) {
    const command = [process.execPath, join(this.project, script), ...args]
    this.processes.push(new LocalProcess(command, { cwd: this.dir, env }))
    return this.processes.at(-1)
  }
}
