// The namespace of one scenario, and what its operator can do there. Commands are logged to operator.log.
import assert from 'node:assert/strict'
import { appendFileSync, copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { until } from '../kubernetes/until.mjs'
import { run } from './command.mjs'
import { ROOT } from './images.mjs'
import { stepsOf } from './page.mjs'

export const CHART = 'deploy/helm/quorate'
/** Longer than helm waits. `kubectl rollout status` would wait for ever. */
const COMMAND_TIMEOUT_MS = 360_000

export const podsOf = (set, count) => Array.from({ length: count }, (_, i) => `${set}-${i}`)

const quote = (word) => `'${word.replaceAll("'", "'\\''")}'`

export class Namespace {
  #restarts = []
  #mayRestart = new Set()
  #env

  constructor(kubernetes, name) {
    this.kubernetes = kubernetes
    this.name = name
    this.folder = join(kubernetes.scratch, name)
    this.#env = { ...kubernetes.env, KUBECONFIG: join(this.folder, 'kubeconfig') }
    kubernetes.kubelet.on('restart', ({ metadata }, code) => {
      if (metadata.namespace === name)
        this.#restarts.push({ uid: metadata.uid, pod: metadata.name, code })
    })
  }

  async run(scenario) {
    mkdirSync(this.folder)
    for (const name of ['deploy', 'examples'])
      symlinkSync(join(ROOT, name), join(this.folder, name))
    // The values that the page's commands name. A scenario with TLS replaces them.
    this.write('values.yaml', 'insecure: true\n')
    copyFileSync(this.kubernetes.env.KUBECONFIG, this.#env.KUBECONFIG)
    await this.sh(`kubectl create namespace ${this.name}`)
    await this.sh(`kubectl config set-context --current --namespace ${this.name}`)
    await this.enforce('restricted')
    await until('the namespace admits pods', () => this.get('serviceaccounts/default'))
    try {
      await scenario(this)
      const unexpected = this.#restarts.filter(({ uid }) => !this.#mayRestart.has(uid))
      assert.deepEqual(
        unexpected.map(({ pod, code }) => `${pod} exited with ${code}`),
        [],
      )
    } finally {
      await this.sh('kubectl get pods,jobs,pvc,events')
      await this.sh(`kubectl delete namespace ${this.name} --wait=false`)
    }
  }

  enforce(profile) {
    return this.sh(
      `kubectl label --overwrite namespace ${this.name} pod-security.kubernetes.io/enforce=${profile}`,
    )
  }

  /** Runs a command line in the scenario's folder, and returns its output. */
  sh(command, input) {
    return command.startsWith('kubectl delete pod ')
      ? this.#deletePods(command)
      : this.#execute(command, input)
  }

  /** kubectl 1.34 may go on to wait for the new pod of the same name (kubernetes/kubernetes#135562). */
  async #deletePods(command) {
    const output = await this.#execute(`${command} --wait=false`)
    await until('the deleted pods are gone', async () =>
      (await this.get('pods')).items.every(({ metadata }) => !metadata.deletionTimestamp),
    )
    return output
  }

  async #execute(command, input) {
    this.note(`$ ${command}`)
    const line = command.replace(
      /kubectl exec (?:-i |--stdin |--namespace \S+ )?(\S+) --/g,
      (_, pod) => this.pod(pod).enter.map(quote).join(' '),
    )
    const output = run('bash', ['-eo', 'pipefail', '-c', line], {
      cwd: this.folder,
      env: this.#env,
      input,
      timeout: COMMAND_TIMEOUT_MS,
    })
    this.note(await output.catch((error) => error.message))
    return output
  }

  /** Runs the commands under a heading of the pages: its first block, or the first that contains `text`. */
  async follow(heading, { text, edit = (step) => step } = {}) {
    for (const step of stepsOf(heading, text)) await this.sh(edit(step))
  }

  /** Writes a file into the scenario's folder. */
  write(path, text) {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true })
    writeFileSync(join(this.folder, path), text)
  }

  async runJob(name, cronJob) {
    await this.sh(`kubectl create job ${name} --from cronjob/${cronJob}`)
    await this.sh(`kubectl wait job/${name} --for condition=complete --timeout 5m`)
  }

  /** A restart of any other pod's container fails the scenario. */
  allowRestart(...pods) {
    for (const uid of this.uidsOf(pods)) this.#mayRestart.add(uid)
  }

  note(text) {
    appendFileSync(
      join(this.folder, 'operator.log'),
      `${new Date().toISOString()} ${text.trimEnd()}\n`,
    )
  }

  get(path, group = 'api/v1') {
    return this.kubernetes.api.get(`/${group}/namespaces/${this.name}/${path}`)
  }

  pod(name) {
    return this.kubernetes.kubelet.pod(this.name, name)
  }

  uidsOf(pods) {
    return pods.map((name) => this.pod(name).object.metadata.uid)
  }

  /** Waits until a StatefulSet has exactly `count` pods, all of its newest revision and ready. */
  rolledOut(set, count) {
    return until(`${count} pods of ${set} are ready`, async () => {
      const { metadata, status } = await this.get(`statefulsets/${set}`, 'apis/apps/v1')
      const { items } = await this.get('pods')
      const pods = items.filter((pod) => pod.metadata.ownerReferences?.[0].uid === metadata.uid)
      const isDone = (pod) =>
        pod.metadata.labels['controller-revision-hash'] === status.updateRevision &&
        !pod.metadata.deletionTimestamp &&
        pod.status.containerStatuses?.every(({ ready }) => ready)
      return (
        status.observedGeneration === metadata.generation &&
        pods.length === count &&
        pods.every(isDone)
      )
    })
  }

  async restartsOf(name) {
    return (await this.get(`pods/${name}`)).status.containerStatuses[0].restartCount
  }

  /** Kills the process of a pod, and waits until it is started again. */
  async crash(name) {
    const before = await this.restartsOf(name)
    this.allowRestart(name)
    await this.pod(name).crash()
    await until(`${name} is restarted`, async () => (await this.restartsOf(name)) > before)
  }

  /** The machines of these pods fail at one moment, with their disks. The operator deletes the claims and the pods. */
  async loseVolumes(...pods) {
    await Promise.all(pods.map((name) => this.pod(name).powerOff()))
    await this.sh(`kubectl delete --wait=false pvc ${pods.map((name) => `data-${name}`).join(' ')}`)
    await this.sh(`kubectl delete pod ${pods.join(' ')}`)
  }
}
