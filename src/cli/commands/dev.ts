/** `dev`: runs a cluster on this machine and restarts failed nodes until it is stopped. */
import { join, resolve } from 'node:path'
import type { PbftTrust } from '../../client/index.js'
import { areMachinesCompatible, machineDisplayName, STORE } from '../../machine/identity.js'
import { readContents } from '../../node/directory/directory-contents.js'
import { DirectoryLock, requireUnlocked } from '../../node/directory/lock.js'
import { Child, type ChildExit } from '../dev/child.js'
import {
  CLUSTER_FILE,
  type Cluster,
  type DevFlags,
  endpointOf,
  makeFolder,
  planCluster,
  readCluster,
  writeCluster,
} from '../dev/folder.js'
import { withKeys } from '../dev/keys.js'
import { pickPorts, requireFree } from '../dev/ports.js'
import { newRestartState, nextRestartDelay } from '../dev/restarts.js'
import { ClusterWatch, type LeaderInfo } from '../dev/watch.js'
import { CliError, EXIT } from '../errors.js'
import { machineOf } from '../machine/module.js'
import { note, print } from '../output.js'
import { DEFAULT_ENDPOINTS, LOCAL_NODES_MAX } from '../program/options.js'
import { handleSignals, STOP_SIGNALS } from '../signals.js'

/** npm forwards a Ctrl-C, so it arrives twice. Signals within this time count as one. */
const SIGNALS_ARE_ONE_MS = 500
/** Time for a node to stop before it is killed. */
const STOP_MS_MAX = 10_000
const LAST_LINES = 10
/** A cluster normally has a leader within two seconds. After this time, print a hint. */
const LEADER_HINT_MS = 15_000

/** Runs a development cluster until it is stopped. Throws CliError if it cannot continue. */
export async function dev(flags: DevFlags): Promise<void> {
  const dir = resolve(flags.dataDir)
  const found = readCluster(dir)
  // Validate the flags with dummy ports first, so that invalid flags change nothing.
  const first = planCluster(
    flags,
    found,
    flags.basePort === 0 ? Array(2 * LOCAL_NODES_MAX).fill(1) : null,
  )
  const machine = machineOf(flags)
  requireOwnFolder(flags, found, (machine?.identity ?? STORE).name)
  const picked = flags.basePort === 0 ? await pickPorts(2 * first.nodes.length) : null
  const planned = planCluster(flags, found, picked)
  await requireFree(planned)
  // Refuse if the cluster is already running on other ports: its clients rely on cluster.json.
  for (const { name } of found?.nodes ?? []) await requireUnlocked(join(dir, name))
  makeFolder(dir)
  // Lock the directory until exit. Otherwise two simultaneous first starts would each create a
  // cluster with some of the nodes.
  await DirectoryLock.take(dir)
  const cluster = withKeys(dir, planned)
  writeCluster(dir, cluster)
  if (cluster.protocol === 'raft' && cluster.nodes.length % 2 === 0)
    process.stderr.write(
      `quorate: ${cluster.nodes.length} nodes survive no more failures than ${cluster.nodes.length - 1}: prefer an odd number\n`,
    )
  await new DevCluster(dir, cluster, flags).run()
}

/** Rejects the folder of another state machine, before its cluster.json is rewritten. */
function requireOwnFolder({ dataDir }: DevFlags, found: Cluster | null, own: string): void {
  for (const node of found?.nodes ?? []) {
    const name = readContents(join(dataDir, node.name)).identity?.machine?.name ?? own
    if (areMachinesCompatible(name, own)) continue
    const fix = name === STORE.name ? 'omit --machine' : 'name its module with --machine'
    throw new CliError(
      EXIT.dataRefused,
      `${dataDir} holds a cluster of ${machineDisplayName(name)}, not of ${machineDisplayName(own)}: ${fix}, or use another folder with --data-dir`,
    )
  }
}

function machineArgumentsOf({ machine, acceptReplayedState }: DevFlags): string[] {
  if (machine === undefined) return []
  return [
    '--machine',
    resolve(machine),
    ...(acceptReplayedState ? ['--accept-replayed-state'] : []),
  ]
}

class DevCluster {
  readonly #dir: string
  readonly #cluster: Cluster
  readonly #flags: DevFlags
  readonly #children: Child[] = []
  readonly #timers = new Set<NodeJS.Timeout>()
  #watch: ClusterWatch | null = null
  #stopping = false
  #ready = false
  #failure: CliError | null = null
  #finish: () => void = () => {}

  constructor(dir: string, cluster: Cluster, flags: DevFlags) {
    this.#dir = dir
    this.#cluster = cluster
    this.#flags = flags
  }

  async run(): Promise<void> {
    const finished = new Promise<void>((resolve) => {
      this.#finish = resolve
    })
    this.#handleSignals()
    for (const member of this.#cluster.nodes) this.#children.push(this.#makeChild(member))
    for (const child of this.#children) child.start()
    const nodes = this.#children.map(({ member, endpoint }) => ({ name: member.name, endpoint }))
    const { protocol } = this.#cluster
    const trust = protocol === 'pbft' ? await trustIn(this.#dir) : null
    this.#watch = new ClusterWatch(nodes, (leader) => this.#onLeader(leader), trust)
    const impatient = setTimeout(() => this.#printWaitingHint(), LEADER_HINT_MS)
    await finished
    clearTimeout(impatient)
    for (const child of this.#children) child.close()
    if (this.#failure !== null) throw this.#failure
  }

  #makeChild(member: Cluster['nodes'][number]): Child {
    const restarts = newRestartState()
    const child: Child = new Child({
      dir: this.#dir,
      cluster: this.#cluster,
      member,
      machineArguments: machineArgumentsOf(this.#flags),
      onDeath: (death) => {
        if (this.#stopping) this.#finishIfDown()
        else
          this.#handleExit(
            child,
            death,
            nextRestartDelay(restarts, performance.now(), death.livedMs),
          )
      },
    })
    return child
  }

  #handleExit(child: Child, death: ChildExit, delayMs: number | null): void {
    const { name } = child.member
    const how = death.signal ?? `exit code ${death.code}`
    const log = `${this.#dir}/${name}/quorate.log`
    const lasting = death.code !== null && PERMANENT_EXIT_CODES.includes(death.code)
    if (lasting || !this.#flags.restart) {
      const last = child.lastLines(1)[0]?.replace(/^quorate: /, '') ?? 'see its log'
      const why = lasting ? `: ${last}` : ''
      print(`quorate: ${name} ended (${how})${why}; it is not restarted; log: ${log}`)
      if (this.#children.every((one) => !one.running) && this.#timers.size === 0)
        this.#fail(death.code ?? EXIT.generic, 'all nodes have exited')
      return
    }
    if (delayMs === null) {
      for (const line of child.lastLines(LAST_LINES)) note(`${name}: ${line}`)
      this.#fail(
        EXIT.generic,
        `${name} failed five times within 10 s (${how}); its last log lines are above, the rest is in ${log}`,
      )
      return
    }
    const when = delayMs === 0 ? '' : ` in ${delayMs} ms`
    print(`quorate: ${name} failed (${how}); restarting it${when}`)
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      child.start()
      print(`quorate: ${name} restarted, pid ${child.pid ?? '?'}`)
    }, delayMs)
    this.#timers.add(timer)
  }

  #onLeader({ leader, term }: LeaderInfo): void {
    if (this.#stopping) return
    const { nodes, protocol } = this.#cluster
    const leads =
      protocol === 'pbft' ? `${leader} is primary (view ${term})` : `${leader} leads (term ${term})`
    if (this.#ready) {
      print(`quorate: ${leads}`)
      return
    }
    this.#ready = true
    const count = nodes.length === 1 ? '1 node' : `${nodes.length} nodes`
    print(`quorate: cluster ready: ${count} on ${protocol}, ${leads}`)
    for (const child of this.#children)
      print(`  ${child.member.name}  ${child.endpoint}  pid ${child.pid ?? '-'}`)
    print(`  dashboard: http://${this.#children[0]?.endpoint}/`)
    print(`  playground: http://${this.#children[0]?.endpoint}/playground/`)
    print(`  data in ${this.#dir}`)
    print(`  try, in a second terminal:`)
    const isStore = this.#flags.machine === undefined
    for (const line of suggestions(this.#dir, this.#cluster, isStore)) print(`    ${line}`)
    if (!isStore) return
    const leading = this.#children.find(({ member }) => member.name === leader) ?? this.#children[0]
    print('  or with any gRPC client:')
    print(
      `    grpcurl -plaintext -d '{"put":{"key":"x","value":"1"}}' ${leading?.endpoint} quorate.v1.Quorate/SubmitCommand`,
    )
  }

  #printWaitingHint(): void {
    if (this.#ready || this.#stopping) return
    const down = this.#children.filter((child) => !child.running).map((child) => child.member.name)
    const who = down.length === 0 ? 'all nodes are running' : `${down.join(', ')} down`
    print(
      `quorate: no leader after ${LEADER_HINT_MS / 1_000} s (${who}); logs: ${this.#dir}/*/quorate.log`,
    )
  }

  #fail(exitCode: number, message: string): void {
    this.#failure ??= new CliError(exitCode, message)
    this.#stop()
  }

  #handleSignals(): void {
    let firstAt: number | null = null
    const onSignal = () => {
      const now = performance.now()
      if (firstAt !== null && now - firstAt > SIGNALS_ARE_ONE_MS) {
        for (const child of this.#children) child.kill()
        process.exit(EXIT.interrupted)
      }
      firstAt ??= now
      this.#stop()
    }
    handleSignals([...STOP_SIGNALS, 'SIGHUP'], onSignal)
  }

  #stop(): void {
    if (this.#stopping) return
    this.#stopping = true
    this.#watch?.close()
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
    for (const child of this.#children) child.stop()
    setTimeout(() => {
      for (const child of this.#children) child.kill()
    }, STOP_MS_MAX).unref()
    this.#finishIfDown()
  }

  #finishIfDown(): void {
    if (this.#children.every((child) => !child.running)) this.#finish()
  }
}

/** Loads the cluster's keys from its folder, instead of trusting keys from the network. */
async function trustIn(dir: string): Promise<PbftTrust> {
  const { readClusterFile } = await import('../../crypto/cluster-file.js')
  return { cluster: readClusterFile(join(dir, CLUSTER_FILE)) }
}

/**
 * Exit codes after which a restart would fail in the same way: invalid flags, refused by the
 * cluster, refused data, or a failed disk.
 */
const PERMANENT_EXIT_CODES: readonly number[] = [
  EXIT.usage,
  EXIT.unavailable,
  EXIT.dataRefused,
  EXIT.disk,
]

function suggestions(dir: string, cluster: Cluster, isStore: boolean): string[] {
  const endpoints = cluster.nodes.map(endpointOf).join(',')
  const flag = endpoints === DEFAULT_ENDPOINTS ? '' : ` --endpoints ${endpoints}`
  // Suggest `npx` under npm, because `quorate` is not on the PATH in a clone.
  const command = process.env['npm_lifecycle_event'] === undefined ? 'quorate' : 'npx quorate'
  const [first, ...others] = cluster.nodes.map((member) => member.name)
  const isPbft = cluster.protocol === 'pbft'
  // With PBFT, pass the cluster file, which has the replicas' addresses as well as their keys.
  const at = isPbft ? ` --cluster-file ${quoted(join(dir, CLUSTER_FILE))}` : flag
  const calls = isStore ? ['put hello world', 'get hello'] : ['machine call NAME ARG...']
  const lines = [...calls, 'status'].map((words) => `${command} ${words}${at}`)
  if (others.length > 0)
    lines.push(`${command} partition ${first} ${others.join(',')}${at}`, `${command} heal${at}`)
  if (isPbft) lines.push(`${command} fault byzantine ${others.at(-1)} equivocate${at}`)
  return lines
}

/** Quotes a path if needed. Double quotes work in sh, cmd and PowerShell. */
function quoted(path: string): string {
  return /^[\w/:.-]+$/.test(path) ? path : `"${path}"`
}
