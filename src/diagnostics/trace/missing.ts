/** Describes how far a request got on each node that has not applied it, and who has not voted. */
import { listed } from '../incident/words.js'
import type { Cluster, NodeStep } from './assemble.js'
import type { Missing } from './trace.js'

type Finding = Omit<Missing, 'node'>

export function findIncompleteNodes(steps: readonly NodeStep[], cluster: Cluster): Missing[] {
  const appended = steps.filter(({ kind }) => kind === 'appended')
  return cluster.nodes.flatMap(({ name: node, unknown }): Missing[] => {
    if (unknown !== null) return [{ node, state: 'unknown', text: `unknown: ${unknown}` }]
    if (appended.length === 0) return [{ node, state: 'absent', text: 'has no entry with it' }]
    // A retried request may be in several entries. It is finished once any of them is applied.
    const applied = steps.filter((step) => step.node === node && step.kind === 'applied')
    const open = appended.filter(({ seq }) => !applied.some((step) => step.seq === seq))
    const absent: string[] = []
    const findings: Finding[] = []
    for (const index of new Set(open.map(({ index }) => index))) {
      const own = steps.filter((step) => step.node === node && step.index === index)
      if (own.some(({ kind }) => kind === 'applied' || kind === 'restored')) continue
      const last = own.findLast(({ kind }) => kind === 'appended' || kind === 'truncated')
      if (last?.kind === 'appended') findings.push(findingOf(last, own, cluster))
      else absent.push(String(index))
    }
    const text = `does not have ${absent.length > 1 ? 'entries' : 'entry'} ${listed(absent)}`
    if (absent.length > 0) findings.push({ state: 'absent', text })
    return findings.map((finding) => ({ node, ...finding }))
  })
}

/** Describes what an appended entry still waits for. `own` has the node's steps for the entry. */
function findingOf(appended: NodeStep, own: readonly NodeStep[], cluster: Cluster): Finding {
  const entry = `entry ${appended.index}`
  if (own.some(({ kind }) => kind === 'committed'))
    return { state: 'unapplied', text: `has committed ${entry}, but not applied it` }
  const written = own.findLast(({ kind }) => kind === 'appended' || kind === 'prepared') ?? appended
  const after = own.slice(own.indexOf(written))
  if (!after.some(({ kind, detail }) => kind === 'synced' && detail === written.kind))
    return { state: 'unsynced', text: `waits for its WAL to sync ${entry}` }
  const isRaft = cluster.protocol === 'raft'
  const vote = isRaft ? 'AppendEntriesReply' : written.kind === 'prepared' ? 'Commit' : 'Prepare'
  // The primary's proposal counts as its Prepare.
  const isVote = ({ message }: NodeStep) => message === vote || message === `Pre${vote}`
  const votes = own.filter(
    (one) => one.kind === 'arrived' && one.term === written.term && isVote(one),
  )
  const heard = [appended.node, ...votes.map(({ peer }) => peer)]
  const awaited = cluster.voters.filter((voter) => !heard.includes(voter))
  if ((isRaft && appended.detail !== 'leader') || awaited.length === 0)
    return { state: 'uncommitted', text: `has ${entry}, but knows of no commit` }
  const what = isRaft ? 'acknowledgement' : vote
  const text = `has no quorum for ${entry}: no ${what} from ${listed(awaited)}`
  return { state: 'no-quorum', text, awaited }
}
