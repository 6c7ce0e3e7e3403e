// Three members, two API servers, and a controller manager and a scheduler beside each of these.
import { execFileSync } from 'node:child_process'
import { renameSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Api } from './api.mjs'
import { kubeadm } from './kubeadm.mjs'
import { addNodes, runPods } from './nodes.mjs'
import { StaticPod } from './static-pod.mjs'

const QUORATE = resolve(import.meta.dirname, '../../../bin/quorate.js')
const FIRST_PROXY_PORT = 8001
const NODES = 5

export class ControlPlane {
  constructor(programs, scratch) {
    // As in machines.sh.
    this.machines = [1, 2, 3].map((i) => {
      const name = `cp${i}`
      return { name, address: `192.0.2.${i}`, folder: join(scratch, name) }
    })
    const containers = this.machines.map((machine) => kubeadm(machine, this.machines, programs))
    const pods = (name) =>
      this.machines.map((machine, i) => new StaticPod(machine, containers[i](name), programs))
    this.members = pods('etcd')
    this.apiServers = pods('kube-apiserver').slice(0, 2)
    this.managers = pods('kube-controller-manager').slice(0, 2)
    this.schedulers = pods('kube-scheduler').slice(0, 2)
    this.apis = this.apiServers.map(
      ({ machine }, i) => new Api(machine, FIRST_PROXY_PORT + i, programs),
    )
  }

  async start() {
    await this.#startStore()
    for (const pod of [...this.managers, ...this.schedulers]) pod.start()
    const [api] = this.apis
    await addNodes(api, NODES)
    runPods(api)
  }

  /** An API server needs its member. */
  async #startStore() {
    for (const pods of [this.members, this.apiServers]) {
      for (const pod of pods) pod.start()
      for (const pod of pods) await pod.ready()
    }
  }

  save(file) {
    const [{ folder, address }] = this.machines
    const client = join(folder, 'pki/etcd/healthcheck-client')
    quorate([
      ...['snapshot', 'save', file, '--endpoints', `https://${address}:2379`],
      ...['--cacert', join(folder, 'pki/etcd/ca.crt')],
      ...['--cert', `${client}.crt`, '--key', `${client}.key`],
    ])
  }

  /** As docs/moving-from-etcd.md#kubernetes says. Controllers go on, and wait for their API servers. */
  async restore(file) {
    // An API server takes up to a minute to end by itself, and keeps nothing.
    await Promise.all(this.apiServers.map((pod) => pod.stop('SIGKILL')))
    await Promise.all(this.members.map((pod) => pod.stop('SIGTERM')))
    const members = this.machines.map(({ name, address }) => `${name}=https://${address}:2380`)
    for (const { name, folder } of this.machines) {
      renameSync(join(folder, 'data'), join(folder, 'data.old'))
      quorate([
        ...['snapshot', 'restore', file, '--name', name],
        ...['--data-dir', join(folder, 'data'), '--initial-cluster', members.join()],
      ])
    }
    await this.#startStore()
  }
}

function quorate(args) {
  execFileSync(process.execPath, [QUORATE, ...args], { stdio: 'pipe' })
}
