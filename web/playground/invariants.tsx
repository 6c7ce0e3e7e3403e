/** Shows the protocol's invariants, which the simulator checks after every step of every node. */
import type { Scene } from '../../src/sim/play/scene.js'

interface Promise {
  readonly name: string
  readonly says: string
  /** The simulator's checks for this invariant (docs/internals/simulator.md). */
  readonly checks: readonly string[]
}

const RAFT: readonly Promise[] = [
  {
    name: 'Election safety',
    says: 'A term has at most one leader (§5.2).',
    checks: ['one-leader', 'elected', 'one-vote', 'durable-vote', 'durable-term'],
  },
  {
    name: 'Log matching',
    says: 'Two logs with the same entry are equal up to it (§5.3).',
    checks: ['log-matching', 'terms-rise'],
  },
  {
    name: 'Leader completeness',
    says: 'Every later leader has every committed entry (§5.4).',
    checks: ['leader-completeness', 'whole-leader', 'commit-own-term'],
  },
  {
    name: 'State machine safety',
    says: 'No two nodes apply different entries at one index (§5.4.3).',
    checks: ['state-machine-safety', 'committed-entry', 'apply-order', 'state-hash'],
  },
  {
    name: 'Durability',
    says: 'Every committed entry is on the disks of a majority.',
    checks: ['durable-commit', 'durable-match', 'acknowledged-hole', 'durable-log'],
  },
]

const PBFT: readonly Promise[] = [
  {
    name: 'Agreement',
    says: 'No two honest replicas commit different batches at one index (§4.2).',
    checks: ['committed-batch', 'state-machine-safety', 'apply-order', 'state-hash'],
  },
  {
    name: 'No equivocation',
    says: 'No honest replica contradicts itself, not even after a restart.',
    checks: ['equivocation', 'durable-promise', 'left-view', 'durable-view', 'mute'],
  },
  {
    name: 'View change safety',
    says: 'A new view re-proposes every batch that may have committed (§4.4).',
    checks: ['new-view-keeps'],
  },
  {
    name: 'Correct replies',
    says: 'A client waits for f+1 matching replies, so at least one is from an honest replica (§4.1).',
    checks: ['believed-answer'],
  },
]

export function Invariants({ scene, protocol }: { scene: Scene; protocol: 'raft' | 'pbft' }) {
  const { failure } = scene
  const promises = protocol === 'raft' ? RAFT : PBFT
  const isNamed = promises.some(({ checks }) => checks.includes(failure?.invariant ?? ''))
  return (
    <>
      <ul class="invariants">
        {promises.map(({ name, says, checks }) => {
          const isBroken = checks.includes(failure?.invariant ?? '')
          return (
            <li key={name}>
              <span class={`badge ${isBroken ? 'bad' : 'good'}`}>
                {isBroken ? 'broken' : 'holds'}
              </span>
              <span>
                <b>{name}.</b> <span class="muted">{says}</span>
              </span>
            </li>
          )
        })}
      </ul>
      {failure !== null && (
        <p class="broken bad" role="alert">
          {isNamed ? '' : `Another check failed (${failure.invariant}). `}
          {failure.message}. The run ends here; step back to see what led to it.
        </p>
      )}
    </>
  )
}
