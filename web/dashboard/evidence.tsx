/** Shows evidence of equivocation: PBFT replicas that signed two conflicting messages. */
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import { Panel } from '../shared/components.js'
import { nameOf } from './verdict.js'

interface Found {
  readonly replica: string
  readonly kind: string
  readonly view: number
  readonly index: number
  readonly digests: readonly string[]
  readonly signatures: readonly string[]
  readonly seenBy: string[]
}

const SHOWN_MAX = 20
/** The paper's names for the message kinds, where they differ. */
const MESSAGES: Readonly<Record<string, string>> = { Proposed: 'pre-prepare' }

export function Evidence({ cluster }: { cluster: ClusterAnswer }) {
  if (!cluster.nodes.some(({ status }) => status?.protocol === 'pbft')) return null
  const all = collect(cluster)
  return (
    <Panel title="Equivocation">
      {all.length === 0 ? (
        <p class="muted">No replica has sent conflicting messages.</p>
      ) : (
        <p>
          Each of these replicas signed two conflicting messages for the same index. A correct
          replica never does. Stop it, and find out who had access to its key.
        </p>
      )}
      {all.slice(0, SHOWN_MAX).map((one) => (
        <details key={`${one.replica} ${one.kind} ${one.view} ${one.index}`}>
          <summary>
            <strong>{nameOf(cluster, one.replica)}</strong> signed two different{' '}
            {MESSAGES[one.kind] ?? one.kind} messages for entry {one.index}
            {one.kind !== 'Checkpoint' && ` in view ${one.view}`}{' '}
            <span class="muted">seen by {one.seenBy.join(', ')}</span>
          </summary>
          <dl class="evidence mono">
            {one.digests.map((digest, i) => (
              <div key={digest}>
                <dt>message {i + 1}</dt>
                <dd>{digest}</dd>
                <dt>signature</dt>
                <dd>{one.signatures[i]}</dd>
              </div>
            ))}
          </dl>
        </details>
      ))}
    </Panel>
  )
}

/** Merges the evidence, since several replicas may report the same equivocation. */
function collect({ nodes }: ClusterAnswer): Found[] {
  const found = new Map<string, Found>()
  for (const { name, status } of nodes)
    for (const one of status?.pbft?.suspicions ?? []) {
      const id = `${one.replica} ${one.kind} ${one.view} ${one.index}`
      const known = found.get(id)
      if (known === undefined) found.set(id, { ...one, seenBy: [name] })
      else known.seenBy.push(name)
    }
  return [...found.values()]
}
