/** The table of nodes, with each one's role, lag, version and certificate. */
import { useState } from 'preact/hooks'
import type { ClusterAnswer, NodeReport } from '../../src/diagnostics/dashboard-answers.js'
import { Badge, Panel } from '../shared/components.js'
import { ActionButton, Notice } from './actions.js'
import { post } from './api.js'
import { refreshViews } from './use-polled.js'
import { certificateDays, hasRecentReport, isAlive, lagOf, leaderOf } from './verdict.js'

export function Nodes({ cluster }: { cluster: ClusterAnswer }) {
  const isPbft = cluster.nodes.some(({ status }) => status?.protocol === 'pbft')
  const numbers = [
    ['Behind', 'Entries between the newest commit and what this node has executed'],
    ['Disk', 'How long a write to its log takes'],
    isPbft
      ? ['View', 'Each view has one primary; a new view begins when it fails']
      : ['Term', 'Each election begins a new term'],
    ['Committed', 'The last entry that a quorum has on disk, as far as this node knows'],
    ['Applied', 'The last entry that this node has executed'],
  ] as const
  return (
    <Panel title="Nodes">
      <div class="scroll">
        <table class="nodes">
          <thead>
            <tr>
              <th scope="col">Node</th>
              <th scope="col">Role</th>
              {numbers.map(([title, explained]) => (
                <th key={title} scope="col" class="number" title={explained}>
                  {title}
                </th>
              ))}
              <th scope="col">Version</th>
              <th scope="col">Certificate</th>
            </tr>
          </thead>
          <tbody>
            {cluster.nodes.map((node) => (
              <Row key={node.id} node={node} cluster={cluster} />
            ))}
          </tbody>
        </table>
      </div>
    </Panel>
  )
}

function Row({ node, cluster }: { node: NodeReport; cluster: ClusterAnswer }) {
  const { name, endpoint, status, ageMs } = node
  const heard = hasRecentReport(node)
  const days = certificateDays(node, Date.now())
  const endsSoon = status?.diagnosis?.problems.some(({ kind }) => kind === 'certificate-ends')
  const trails = lagOf(node, cluster)
  const sync = status?.diskSyncUs
  return (
    <tr class={heard ? '' : 'stale'} data-node={name}>
      <th scope="row">
        {name}
        {node.id === cluster.self && <span class="muted"> (this page)</span>}
        <div class="muted mono">{endpoint}</div>
      </th>
      <td>
        <Role node={node} isAlive={isAlive(node, cluster)} />
        {cluster.mayWrite && heard && status?.role === 'follower' && (
          <Promote node={node} cluster={cluster} />
        )}
        {!heard && status !== null && (
          <div class="muted">last seen {Math.round(ageMs / 1_000)} s ago</div>
        )}
      </td>
      <td class="number">{grouped(trails ?? undefined)}</td>
      <td class="number">{sync === undefined ? '–' : `${(sync / 1_000).toFixed(1)} ms`}</td>
      <td class="number">{status?.term ?? '–'}</td>
      <td class="number">{grouped(status?.commitIndex)}</td>
      <td class="number">{grouped(status?.appliedIndex)}</td>
      <td>{status?.version ?? '–'}</td>
      <td>
        {status === null ? (
          '–'
        ) : days === null ? (
          <span class="muted">none</span>
        ) : (
          <Badge tone={endsSoon ? 'warn' : 'plain'}>{days < 0 ? 'expired' : `${days} days`}</Badge>
        )}
      </td>
    </tr>
  )
}

/** Transfers leadership. This is Raft only, since in PBFT the view determines the primary. */
function Promote({ node, cluster }: { node: NodeReport; cluster: ClusterAnswer }) {
  const [problem, setProblem] = useState('')
  const leader = leaderOf(cluster)
  if (leader === null) return null
  const promote = () =>
    post('lead', { node: leader.id, to: node.id }).then(
      () => {
        setProblem('')
        refreshViews()
      },
      (error: Error) => setProblem(error.message),
    )
  return (
    <>
      {' '}
      <ActionButton class="small" onAct={promote}>
        Make leader
      </ActionButton>
      <Notice text={problem} />
    </>
  )
}

function Role({ node, isAlive }: { node: NodeReport; isAlive: boolean }) {
  if (!isAlive) return <Badge tone="bad">{node.isLate ? 'no response' : 'down'}</Badge>
  const role = node.status?.role
  if (role === undefined) return <Badge tone="warn">no report</Badge>
  if (node.status?.pbft?.active === false) return <Badge tone="warn">view change</Badge>
  return <Badge tone={role === 'leader' || role === 'primary' ? 'good' : 'plain'}>{role}</Badge>
}

function grouped(number: number | undefined): string {
  return number === undefined ? '–' : number.toLocaleString('en')
}
