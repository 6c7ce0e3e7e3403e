// A program with an embedded node, which run.mjs copies beside the packed package. Its parent calls the node over IPC.
import { createHash } from 'node:crypto'
import { createNode } from 'quorate'

const text = (bytes) => Buffer.from(bytes).toString()

/** Sells tickets. Version 2 has raised the price. A malformed command would make `apply` throw. */
class Tickets {
  #sales = []
  constructor(version) {
    this.identity = { name: 'tickets', version }
  }
  check(command) {
    if (!/^\{"id":\d+\}$/.test(text(command))) throw new Error('this is no order')
  }
  apply(command, { version }) {
    const price = this.identity.version >= 2 && version >= 2 ? 12 : 10
    const sale = { id: JSON.parse(text(command)).id, seat: this.#sales.length, price }
    this.#sales.push(sale)
    return Buffer.from(JSON.stringify(sale))
  }
  query() {
    return Buffer.from(JSON.stringify(this.#sales))
  }
  snapshot() {
    return this.#sales.map((sale) => Buffer.from(JSON.stringify(sale)))
  }
  restore(chunks) {
    this.#sales = Array.from(chunks, (chunk) => JSON.parse(text(chunk)))
  }
  hash() {
    return createHash('sha256').update(this.query()).digest('hex')
  }
}

const { version, ...options } = JSON.parse(process.argv[2])
const print = (fields, message) => console.log(message, JSON.stringify(fields))
const log = { debug() {}, info: print, warn: print, error: print }
const node = await createNode({ ...options, log, machine: new Tickets(version) })
node.on('failed', (error) => {
  console.error(error)
  process.exit(1)
})
const end = () => node.close().then(() => process.exit(0))
node.on('removed', end)
process.on('SIGTERM', end).on('disconnect', end)

const patient = { timeoutMs: 60_000 }
const calls = {
  ...node.members,
  backup: (file) => node.backup(file, patient),
  submit: (command) => node.submit(Buffer.from(command), patient),
  sales: async () => JSON.parse(text(await node.query(new Uint8Array(0), patient))),
}
process.on('message', async ([name, ...args]) => {
  try {
    process.send({ result: await calls[name](...args) })
  } catch (error) {
    process.send({ error: String(error) })
  }
})
console.log('the service runs')
