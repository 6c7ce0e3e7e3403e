/** A banner on every tab, so that nobody mistakes an injected fault for a real one. */
import { useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/replica/dashboard-answers.js'
import { faultyNodes, healAll } from './faults.js'

export function FaultBanner({ cluster }: { cluster: ClusterAnswer }) {
  const [problem, setProblem] = useState('')
  const nodes = faultyNodes(cluster)
  if (nodes.length === 0) return null
  const heal = () =>
    healAll(cluster).then(
      () => setProblem(''),
      (error: Error) => setProblem(error.message),
    )
  return (
    <div class="verdict warn" role="status">
      <p>
        <strong>Fault injection is active.</strong> {listed(nodes.map(({ name }) => name))}{' '}
        {nodes.length === 1 ? 'drops, delays' : 'drop, delay'} or{' '}
        {nodes.length === 1 ? 'falsifies' : 'falsify'} messages on purpose.
        {problem !== '' && ` Could not end them: ${problem}`}
      </p>
      {cluster.mayWrite ? (
        <button type="button" onClick={heal}>
          End all faults
        </button>
      ) : (
        <code>quorate heal; quorate fault clear</code>
      )}
    </div>
  )
}

function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}
