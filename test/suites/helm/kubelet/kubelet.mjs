// A stand-in for the kubelets of all nodes, which runs pods as processes and needs no container engine.
//
// A pod gets its own address, host name, variables, user, volumes, probes, restarts and grace period. Resource limits
// and seccomp profiles are not applied, a mounted Secret is not updated, and the API server cannot reach into a pod.
// A pod's output and events are in SCRATCH/NAMESPACE/POD.log.
import { EventEmitter } from 'node:events'
import { Pod } from './pod.mjs'

/** Emits 'restart' (pod, exit code) before a container is started again, and 'delete' (pod) before a pod is stopped. */
export class Kubelet extends EventEmitter {
  /** By uid. */
  #pods = new Map()

  constructor({ api, network, images, scratch }) {
    super()
    // Each scenario listens.
    this.setMaxListeners(0)
    Object.assign(this, { api, network, images, scratch })
    api.follow('/api/v1/pods', (object, type) => this.#sync(object, type))
  }

  pod(namespace, name) {
    return [...this.#pods.values()].findLast(
      ({ object: { metadata } }) => metadata.namespace === namespace && metadata.name === name,
    )
  }

  /** Throws while a pod on another node has this ReadWriteOnce volume. */
  attach(pod, path) {
    for (const { attached, object } of this.#pods.values())
      if (attached.has(path) && object.spec.nodeName !== pod.object.spec.nodeName)
        throw new Error(`${object.metadata.name} has ${path} on another node`)
    pod.attached.add(path)
  }

  #sync(object, type) {
    const { uid, deletionTimestamp, deletionGracePeriodSeconds = 0 } = object.metadata
    if (object.spec.nodeName === undefined) return
    if (!this.#pods.has(uid)) this.#pods.set(uid, new Pod(this, object))
    const pod = this.#pods.get(uid)
    if (type === 'DELETED') pod.delete(0).then(() => this.#pods.delete(uid))
    else if (deletionTimestamp) pod.delete(deletionGracePeriodSeconds)
  }
}
