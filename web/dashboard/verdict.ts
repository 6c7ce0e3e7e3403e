/** What the reports of the nodes come to: who takes part, whether there is a quorum, and what an operator should do. */
import type { ClusterAnswer, NodeReport } from '../../src/replica/dashboard-answers.js'

/** An older report says nothing of now. */
export const STALE_MS = 2_000
/** Entries that a node may trail by without being a problem. */
const TRAILS_MAX = 1_000
const DAY_MS = 86_400_000

export type LinkState = 'up' | 'slow' | 'cut' | 'down' | 'unknown'

export interface Problem {
  readonly tone: 'warn' | 'bad'
  readonly text: string
  /** What to do about it. */
  readonly advice: string
  /** To be typed into a shell; absent: there is none. */
  readonly command?: string
}

export interface Verdict {
  readonly tone: 'good' | 'warn' | 'bad'
  readonly title: string
  readonly text: string
  readonly problems: readonly Problem[]
}

export function isHeard({ status, ageMs, problem }: NodeReport): boolean {
  return status !== null && ageMs <= STALE_MS && problem === ''
}

/** A node that only refuses to report to this one is alive: its peers are connected to it. */
export function isAlive(node: NodeReport, { nodes }: ClusterAnswer): boolean {
  if (isHeard(node)) return true
  if (node.isLate) return false
  const isConnected = (one: NodeReport) =>
    one.status?.peers.some(({ name, connected }) => name === node.id && connected) === true
  return nodes.some((one) => isHeard(one) && isConnected(one))
}

/** What becomes of messages from one node to another. */
export function linkState(from: NodeReport, to: string): LinkState {
  const { status } = from
  if (status === null || !isHeard(from)) return 'unknown'
  if (status.blocked.includes(to)) return 'cut'
  if (status.peers.find(({ name }) => name === to)?.connected !== true) return 'down'
  const isTarget = status.faults.some(({ nodeId }) => nodeId === to || nodeId === '')
  return isTarget ? 'slow' : 'up'
}

/** By the newest term that anybody reports; null: no leader is known. */
export function leaderOf(cluster: ClusterAnswer): { id: string; term: number } | null {
  const terms = cluster.nodes.flatMap((node) =>
    node.status !== null && isHeard(node) && node.status.leader !== '' ? [node.status] : [],
  )
  const newest = terms.toSorted((a, b) => b.term - a.term)[0]
  const leader = cluster.nodes.find(({ id }) => id === newest?.leader)
  if (newest === undefined || leader === undefined || !isAlive(leader, cluster)) return null
  return { id: newest.leader, term: newest.term }
}

export function judge(cluster: ClusterAnswer): Verdict {
  const own = cluster.nodes.find(({ id }) => id === cluster.self)?.status
  if (own === undefined || own === null || !own.formed)
    return {
      tone: 'warn',
      title: 'Starting',
      text: 'The cluster forms as soon as all of its first members have met.',
      problems: cluster.nodes.flatMap((node) => problemsOf(node, cluster)),
    }
  const leader = leaderOf(cluster)
  const voters = cluster.nodes.filter(({ id }) => own.configuration?.voters.includes(id))
  const present = voters.filter((node) => takesPart(node, voters, { cluster, leader }))
  const needed = isPbft(cluster)
    ? voters.length - (own.pbft?.faultyMax ?? 0)
    : Math.floor(voters.length / 2) + 1
  const suspects = suspectsOf(cluster)
  const gaps = gapsOf(cluster)
  const problems = [
    ...cluster.nodes.flatMap((node) => problemsOf(node, cluster)),
    ...(gaps.length === 0 ? [] : [disconnection(gaps)]),
    ...divergence(cluster),
    ...suspects.map((id) => suspicionOf(nameOf(cluster, id))),
  ].toSorted((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
  const part = `${present.length} of ${count(voters.length, isPbft(cluster) ? 'replica' : 'node')} take part`
  if (present.length < needed) {
    const running = voters.filter((node) => isAlive(node, cluster)).length
    const few = running < needed ? `${running} of ${voters.length} run` : part
    return {
      tone: 'bad',
      title: 'No quorum',
      text: `${few}, and ${needed} are needed: writes wait until then.`,
      problems,
    }
  }
  const name = nameOf(cluster, leader?.id ?? '')
  if (leader === null)
    return { tone: 'bad', title: 'No leader', text: `${part}; an election is under way.`, problems }
  const faulty = present.filter(({ id }) => suspects.includes(id)).length
  const spare = present.length - needed - faulty
  // Those that are left may not be connected to each other.
  const more =
    spare <= 0
      ? 'No more may fail'
      : gaps.length > 0
        ? 'The next failure may interrupt it'
        : `${spare} more may fail without an interruption`
  const leads = isPbft(cluster) ? `${name} is primary in view` : `${name} leads in term`
  const isWhole = present.length === voters.length && problems.length === 0
  return {
    tone: isWhole ? 'good' : 'warn',
    title: isWhole ? 'Healthy' : 'Degraded',
    text: `${leads} ${leader.term}. ${part}. ${voters.length === 1 ? 'A single node tolerates no failure' : more}.`,
    problems,
  }
}

/** Pairs of running nodes, by name, of which one does not reach the other. */
function gapsOf({ nodes }: ClusterAnswer): string[] {
  const running = nodes.filter(isHeard)
  return running.flatMap((one, i) =>
    running
      .slice(i + 1)
      .filter((other) => !isOpen(linkState(one, other.id)) || !isOpen(linkState(other, one.id)))
      .map((other) => `${one.name} and ${other.name}`),
  )
}

function disconnection(gaps: readonly string[]): Problem {
  return {
    tone: 'warn',
    text: `No connection between ${gaps.join(', ')}.`,
    advice: 'Check the network between them and their firewalls. Links shows each direction.',
  }
}

/** PBFT: replicas that signed two contradicting statements, as anybody can check. */
function suspectsOf({ nodes }: ClusterAnswer): string[] {
  const all = nodes.flatMap(({ status }) => status?.pbft?.suspicions ?? [])
  return [...new Set(all.map(({ replica }) => replica))]
}

function suspicionOf(name: string): Problem {
  return {
    tone: 'bad',
    text: `${name} is faulty: it contradicted itself.`,
    advice:
      'Stop it, and find out who had its key. Both signed statements are under Contradictions.',
  }
}

function takesPart(
  node: NodeReport,
  voters: readonly NodeReport[],
  {
    cluster,
    leader,
  }: { readonly cluster: ClusterAnswer; readonly leader: { readonly id: string } | null },
): boolean {
  if (!isAlive(node, cluster)) return false
  const reaches = (other: NodeReport) =>
    other.id === node.id ||
    (isOpen(linkState(node, other.id)) &&
      isOpen(linkState(other, node.id)) &&
      isAlive(other, cluster))
  // Over Raft all goes through the leader.
  const main = isPbft(cluster) ? undefined : voters.find(({ id }) => id === leader?.id)
  if (main !== undefined && main.id !== node.id) return reaches(main)
  return voters.filter(reaches).length > voters.length / 2
}

function isPbft({ nodes }: ClusterAnswer): boolean {
  return nodes.some(({ status }) => status?.protocol === 'pbft')
}

function isOpen(state: LinkState): boolean {
  return state !== 'cut' && state !== 'down'
}

function problemsOf(node: NodeReport, cluster: ClusterAnswer): Problem[] {
  const { name, status, endpoint, problem } = node
  if (!isAlive(node, cluster)) {
    const cause = node.isLate ? 'does not answer' : 'is down'
    return [
      {
        tone: 'bad',
        text: `${name} ${cause}${problem === '' ? '' : `: ${problem}`}.`,
        ...(isPbft(cluster)
          ? { advice: 'Start its process again; its log says why it ended.' }
          : {
              advice: 'Start its process again; its log says why it ended. If its machine is lost:',
              command: `quorate member replace ${name} --peer-urls http://NEW-HOST:2380`,
            }),
      },
    ]
  }
  if (status === null || !isHeard(node))
    return [
      {
        tone: 'warn',
        text: `${name} runs, but does not report${problem === '' ? '' : `: ${problem}`}.`,
        advice: 'Ask it yourself:',
        command: `quorate status --endpoints ${endpoint}`,
      },
    ]
  const found: Problem[] = status.warnings.map((warning) => ({
    ...{ tone: 'warn', text: `${name}: ${warning}.` },
    advice: 'docs/tls.md says how to renew certificates and to require proof of members.',
  }))
  const trails = trailsOf(node, cluster)
  if (trails !== null && trails > TRAILS_MAX)
    found.push({
      ...{ tone: 'warn', text: `${name} trails by ${trails.toLocaleString('en')} entries.` },
      advice: 'It catches up by itself, unless its disk or its network is too slow.',
    })
  const quota = status.quotaBytes ?? 0
  if (quota > 0 && (status.storeBytes ?? 0) > 0.9 * quota)
    found.push({
      ...{ tone: 'bad', text: `${name}: the store is nearly full.` },
      advice: 'Writes are refused above the quota. Forget old revisions, or raise it:',
      command: 'quorate compaction REVISION',
    })
  if (status.pbft?.mute === true)
    found.push({
      ...{ tone: 'bad', text: `${name} lost what it had promised, and signs nothing.` },
      advice:
        'Its disk lost data that was synced. It counts as faulty: docs/pbft.md, Disk and restart.',
    })
  if (status.pbft?.diverged === true)
    found.push({
      ...{ tone: 'bad', text: `${name} has another state than the others agreed on.` },
      advice: 'It fetches theirs by itself and executes nothing until then.',
    })
  return found
}

/** Nodes that have applied the same entries have the same data. */
function divergence({ nodes }: ClusterAnswer): Problem[] {
  const hashes = new Map<number, { readonly name: string; readonly hash: string }>()
  for (const node of nodes) {
    if (node.status === null || !isHeard(node) || !node.status.formed) continue
    const { appliedIndex, stateHash: hash } = node.status
    const other = hashes.get(appliedIndex)
    hashes.set(appliedIndex, { name: node.name, hash })
    if (other === undefined || other.hash === hash) continue
    return [
      {
        tone: 'bad',
        text: `${other.name} and ${node.name} applied the same entries and hold different data.`,
        advice: 'Stop the cluster, keep all data directories, and compare:',
        command: 'quorate status',
      },
    ]
  }
  return []
}

/** How many entries a node is behind the newest commit that was reported; null: it has not reported. */
export function trailsOf(node: NodeReport, { nodes }: ClusterAnswer): number | null {
  if (node.status === null || !isHeard(node)) return null
  const newest = Math.max(...nodes.map(({ status }) => status?.commitIndex ?? 0))
  return newest - node.status.appliedIndex
}

/** `null`: it has no certificate. */
export function certificateDays({ status }: NodeReport, nowMs: number): number | null {
  const end = status?.certificateEndsAtMs
  return end === undefined ? null : Math.floor((end - nowMs) / DAY_MS)
}

export function nameOf({ nodes }: ClusterAnswer, id: string): string {
  return nodes.find((node) => node.id === id)?.name ?? id
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}
