// The life of one pod: its sandbox, its containers with their restarts, its status, and its deletion.
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../kubernetes/until.mjs'
import { startContainer } from './container.mjs'
import { environmentOf } from './environment.mjs'
import { networkFiles } from './network.mjs'
import { runProbes } from './probes.mjs'
import { mountVolumes } from './volumes.mjs'

const RETRY_MS = 1000
/** The first restart is immediate. A kubelet doubles this delay for each further one, and the stand-in does not. */
const BACK_OFF_MS = 10_000

const now = () => new Date().toISOString()

export class Pod {
  /** The folders of the volumes that no other node can have meanwhile. */
  attached = new Set()
  #kubelet
  #path
  #log
  #sandbox
  #phase = 'Pending'
  #statuses = new Map()
  #running = new Map()
  #ready = { type: 'Ready' }
  #stopping = new AbortController()
  #reported = Promise.resolve()
  #finished
  #deleted

  constructor(kubelet, object) {
    const { namespace, name } = object.metadata
    this.object = object
    this.#kubelet = kubelet
    this.#path = `/api/v1/namespaces/${namespace}/pods/${name}`
    this.#log = join(kubelet.scratch, namespace, `${name}.log`)
    for (const { name, image } of [
      ...(object.spec.initContainers ?? []),
      ...object.spec.containers,
    ])
      this.#statuses.set(name, {
        name,
        image,
        ready: false,
        restartCount: 0,
        state: { waiting: {} },
      })
    this.#finished = this.#run()
  }

  /** The words that stand in for `kubectl exec POD --`. */
  get enter() {
    return this.#running.get(this.object.spec.containers[0].name).enter
  }

  /** Kills the processes, which are then restarted. */
  async crash() {
    await this.#stopContainers(0)
  }

  /** Stops the processes during `work`, which then sees their files as a snapshot of the volume does. */
  async freeze(work) {
    for (const container of this.#running.values()) container.kill('SIGSTOP')
    try {
      await work()
    } finally {
      for (const container of this.#running.values()) container.kill('SIGCONT')
    }
  }

  /** As a machine that fails: peers see no connection close, and the API server hears nothing until the deletion. */
  async powerOff() {
    this.#note('powered off')
    this.#stopping.abort()
    await this.#sandbox.network.disconnect()
    await this.#stopContainers(0)
  }

  delete(graceSeconds) {
    this.#deleted ??= this.#delete(graceSeconds)
    return this.#deleted
  }

  async #delete(graceSeconds) {
    this.#note('deleted')
    this.#kubelet.emit('delete', this.object)
    this.#stopping.abort()
    await this.#stopContainers(graceSeconds)
    await this.#finished
    await this.#report()
    // A StatefulSet's next pod has the same name.
    const options = { gracePeriodSeconds: 0, preconditions: { uid: this.object.metadata.uid } }
    await this.#send((api) => api.delete(this.#path, options))
  }

  async #stopContainers(graceSeconds) {
    await Promise.all([...this.#running.values()].map((container) => container.stop(graceSeconds)))
  }

  async #run() {
    const { initContainers = [], containers, restartPolicy } = this.object.spec
    await this.#createSandbox()
    let succeeded = true
    for (const spec of initContainers)
      succeeded &&= await this.#keepRunning(spec, restartPolicy === 'Never' ? 'Never' : 'OnFailure')
    if (succeeded) {
      this.#phase = 'Running'
      const results = await Promise.all(
        containers.map((spec) => this.#keepRunning(spec, restartPolicy)),
      )
      succeeded = results.every(Boolean)
    }
    await this.#sandbox.network.detach()
    this.attached.clear()
    this.#phase = succeeded ? 'Succeeded' : 'Failed'
    if (!this.#stopping.signal.aborted) this.#report()
  }

  async #createSandbox() {
    const { api, scratch } = this.#kubelet
    const { namespace, uid } = this.object.metadata
    const folder = join(scratch, namespace, 'pods', uid)
    mkdirSync(folder, { recursive: true })
    const attach = (path) => this.#kubelet.attach(this, path)
    const volumes = await this.#retry(() =>
      mountVolumes(api, this.object, join(folder, 'volumes'), attach),
    )
    const network = await this.#kubelet.network.attach(namespace)
    this.object.status.podIP = network.address
    const files = Object.entries(networkFiles(this.object, network.address)).map(([name, text]) => {
      writeFileSync(join(folder, name), text)
      return { path: join(folder, name), target: `/etc/${name}`, readOnly: true }
    })
    this.#sandbox = { volumes, network, files }
  }

  /** Returns whether the container's last run has succeeded. */
  async #keepRunning(spec, policy) {
    for (let restartCount = 0; ; restartCount++) {
      const container = await this.#retry(() => this.#start(spec))
      if (container === null) return false
      this.#running.set(spec.name, container)
      if (this.#stopping.signal.aborted) container.stop(0)
      const startedAt = now()
      this.#update(spec, { restartCount, state: { running: { startedAt } } })
      this.#probe(spec, container)
      const exitCode = await container.exited
      this.#note(`${spec.name} exited with ${exitCode}`)
      this.#update(spec, {
        ready: false,
        state: { terminated: { exitCode, startedAt, finishedAt: now() } },
      })
      const restarts = policy === 'Always' || (policy === 'OnFailure' && exitCode !== 0)
      if (!restarts || this.#stopping.signal.aborted) return exitCode === 0
      this.#kubelet.emit('restart', this.object, exitCode)
      if (restartCount > 0) await this.#pause(BACK_OFF_MS)
    }
  }

  async #start(spec) {
    const { api, images } = this.#kubelet
    const image = images.get(spec.image)
    if (image === undefined) throw new Error(`there is no image ${spec.image}`)
    for (const field of ['lifecycle', 'restartPolicy'])
      if (field in spec) throw new Error(`the stand-in has no ${field} of a container`)
    const variables = await environmentOf(api, this.object, spec).catch((error) => {
      this.#update(spec, { state: { waiting: { message: error.message } } })
      throw error
    })
    this.#note(`${spec.name} starts from ${spec.image} at ${this.#sandbox.network.address}`)
    return startContainer({
      pod: this.object,
      spec,
      image,
      variables,
      sandbox: this.#sandbox,
      log: this.#log,
    })
  }

  #probe(spec, container) {
    const setReady = (ready, reason) => {
      this.#note(ready ? 'ready' : `not ready: ${reason}`)
      this.#update(spec, { ready })
    }
    const restart = (reason) => {
      this.#note(reason)
      container.stop(this.object.spec.terminationGracePeriodSeconds)
    }
    runProbes({ spec, container, address: this.#sandbox.network.address }, { setReady, restart })
  }

  #update({ name }, changes) {
    Object.assign(this.#statuses.get(name), changes)
    if (!this.#stopping.signal.aborted) this.#report()
  }

  /** Sends the status after all earlier ones. */
  #report() {
    const { metadata, spec } = this.object
    const statusesOf = (specs = []) => specs.map(({ name }) => ({ ...this.#statuses.get(name) }))
    const containerStatuses = statusesOf(spec.containers)
    const ready = containerStatuses.every((one) => one.ready) ? 'True' : 'False'
    if (ready !== this.#ready.status)
      this.#ready = { type: 'Ready', status: ready, lastTransitionTime: now() }
    const status = {
      phase: this.#phase,
      podIP: this.#sandbox.network.address,
      conditions: [this.#ready],
      initContainerStatuses: statusesOf(spec.initContainers),
      containerStatuses,
    }
    const patch = (api) =>
      api.patch(`${this.#path}/status`, { metadata: { uid: metadata.uid }, status })
    this.#reported = this.#reported.then(() => this.#send(patch))
    return this.#reported
  }

  /** Repeats a request until the API server has answered. It refuses those for a pod that was removed by force. */
  #send(request) {
    return until(`the API server answers for ${this.#path}`, async () => {
      await request(this.#kubelet.api).catch((error) => {
        if (![404, 409, 422].includes(error.status)) throw error
        if (error.status !== 404) this.#note(error.message)
      })
      return true
    })
  }

  /** A pod waits for a Secret, a volume or an image that is missing. Returns null if it is stopped meanwhile. */
  async #retry(attempt) {
    for (let last = null; !this.#stopping.signal.aborted; await this.#pause(RETRY_MS)) {
      try {
        return await attempt()
      } catch ({ message }) {
        if (message !== last) this.#note(`waits: ${message}`)
        last = message
      }
    }
    return null
  }

  #pause(ms) {
    return sleep(ms, null, { signal: this.#stopping.signal }).catch(() => {})
  }

  #note(text) {
    appendFileSync(this.#log, `${now()} kubelet: ${text}\n`)
  }
}
