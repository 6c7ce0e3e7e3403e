/** A banner on every tab, so that nobody mistakes an injected fault for a real one. */
import { useEffect, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import { ActionButton } from './actions.js'
import { faultyNodes, healAll } from './faults.js'

export function FaultBanner({ cluster }: { cluster: ClusterAnswer }) {
  const [problem, setProblem] = useState('')
  const nodes = faultyNodes(cluster)
  const isOver = nodes.length === 0
  useEffect(() => setProblem(''), [isOver])
  if (isOver) return null
  const heal = () => healAll(cluster).then(setProblem)
  return (
    <div class="verdict warn" role="status">
      <p>
        <strong>Fault injection is active.</strong> {listed(nodes.map(({ name }) => name))}{' '}
        {nodes.length === 1 ? 'drops, delays' : 'drop, delay'} or{' '}
        {nodes.length === 1 ? 'falsifies' : 'falsify'} messages on purpose.
        {problem !== '' && ` Could not end the faults of ${problem}.`}
      </p>
      {cluster.mayWrite ? (
        <ActionButton onAct={heal}>End all faults</ActionButton>
      ) : (
        <code>quorate heal; quorate fault clear</code>
      )}
    </div>
  )
}

function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}
