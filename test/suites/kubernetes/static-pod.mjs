// A container of one of kubeadm's manifests, run as a process.
import { spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { answerTo } from './http.mjs'
import { until } from './until.mjs'

const QUORATE = resolve(import.meta.dirname, '../../../bin/etcd')
const PAUSE_MS = 1000

/** It is started again whenever it ends, as by a kubelet. */
export class StaticPod {
  #container
  #command
  #log
  #child = null
  #wanted = false

  constructor(machine, container, programs) {
    const [program, ...flags] = container.command
    const path = program === 'etcd' ? QUORATE : join(programs, program)
    this.machine = machine
    this.#container = container
    this.#log = join(machine.folder, `${container.name}.log`)
    // With the machine's host name, of which an API server makes the name of its lease.
    const inside = `hostname ${machine.name}; exec "$0" "$@"`
    this.#command = [machine.name, 'unshare', '--uts', 'sh', '-c', inside, path, ...flags]
  }

  start() {
    this.#wanted = true
    const log = openSync(this.#log, 'a')
    const stdio = ['ignore', log, log]
    const child = spawn('ip', ['netns', 'exec', ...this.#command], { stdio })
    closeSync(log)
    child.once('exit', async () => {
      await sleep(PAUSE_MS)
      if (this.#wanted && this.#child === child) this.start()
    })
    this.#child = child
  }

  /** Resolves once the process has ended. Its successor starts by itself. */
  async end(signal) {
    const { exitCode, signalCode } = this.#child
    if (exitCode !== null || signalCode !== null) return
    const ended = new Promise((done) => this.#child.once('exit', done))
    this.#child.kill(signal)
    await ended
  }

  async stop(signal) {
    this.#wanted = false
    await this.end(signal)
  }

  async ready() {
    const { httpGet } = this.#container.readinessProbe
    const { containerPort } = this.#container.ports.find(({ name }) => name === httpGet.port)
    const request = { ...httpGet, port: containerPort }
    const what = `${this.#container.name} of ${this.machine.name} is ready`
    await until(what, async () => (await answerTo(request)).status === 200)
  }

  /** A page of the port that the probes use. */
  async page(path) {
    const { host } = this.#container.readinessProbe.httpGet
    const [{ containerPort: port }] = this.#container.ports
    return (await answerTo({ host, port, path, scheme: 'HTTP' })).text
  }
}
