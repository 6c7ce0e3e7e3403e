/** The Links tab: connectivity between nodes. With fault injection, a click changes a link. */
import { useState } from 'preact/hooks'
import {
  type ClusterAnswer,
  FAULT_TTL_MS,
  type NodeReport,
} from '../../src/diagnostics/dashboard-answers.js'
import { Panel } from '../shared/components.js'
import { ActionButton, Notice } from './actions.js'
import { type Fault, SLOW_MS, setFaults } from './faults.js'
import { type LinkState, linkState } from './verdict.js'

const SHOWN: Readonly<Record<LinkState, readonly [sign: string, text: string, tone: string]>> = {
  up: ['✓', 'up', 'good'],
  slow: ['~', 'slow or lossy', 'warn'],
  cut: ['✕', 'cut', 'bad'],
  down: ['✕', 'no connection', 'bad'],
  unknown: ['?', 'no report', ''],
}
const ACTIONS: readonly (readonly [Fault, string])[] = [
  ['cut', 'cuts it'],
  ['slow', `delays it by ${SLOW_MS} ms`],
]

export function Links({ cluster }: { cluster: ClusterAnswer }) {
  const [action, setAction] = useState<Fault>('cut')
  const [isBothWays, setIsBothWays] = useState(true)
  const [problem, setProblem] = useState('')
  const { nodes, mayWrite } = cluster
  const hasFaults = nodes.some(({ status }) => status?.faultInjection === true)
  const canChange = mayWrite && hasFaults
  const click = async (from: NodeReport, to: NodeReport) => {
    const state = linkState(from, to.id)
    // A click on a cut or slow link heals it.
    const fault = state === 'cut' || state === 'slow' ? 'none' : action
    const links = [[from, to] as const, [to, from] as const].slice(0, isBothWays ? 2 : 1)
    const failures = await setFaults(links, fault)
    setProblem(failures && `Could not change the link at ${failures}.`)
  }
  return (
    <Panel title="Links">
      <p class="muted">Each row shows which nodes receive that node's messages.</p>
      {canChange ? (
        <fieldset class="facts actions">
          <legend>A click on a link</legend>
          {ACTIONS.map(([fault, text]) => (
            <label key={fault}>
              <input
                type="radio"
                name="action"
                checked={fault === action}
                onChange={() => setAction(fault)}
              />{' '}
              {text}
            </label>
          ))}
          <label>
            <input
              type="checkbox"
              checked={isBothWays}
              onChange={(event) => setIsBothWays(event.currentTarget.checked)}
            />{' '}
            both ways
          </label>
          <span class="muted">Click again to heal it, or wait {FAULT_TTL_MS / 1_000} s.</span>
        </fieldset>
      ) : (
        <p class="muted">
          To cut links here, start test clusters with <code>--enable-fault-injection</code> and{' '}
          <code>--dashboard=write</code>, as <code>quorate dev</code> does.
        </p>
      )}
      <Notice text={problem} />
      <div class="scroll">
        <table class="links">
          <thead>
            <tr>
              <th scope="col">from ↓ to →</th>
              {nodes.map(({ id, name }) => (
                <th key={id} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {nodes.map((from) => (
              <tr key={from.id}>
                <th scope="row">{from.name}</th>
                {nodes.map((to) => (
                  <td key={to.id}>
                    {from.id !== to.id && (
                      <Link {...{ from, to }} onClick={canChange ? () => click(from, to) : null} />
                    )}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Panel>
  )
}

function Link(props: { from: NodeReport; to: NodeReport; onClick: (() => void) | null }) {
  const { from, to, onClick } = props
  const [sign, text, tone] = SHOWN[linkState(from, to.id)]
  const label = `${from.name} to ${to.name}: ${text}`
  const content = (
    <>
      <span aria-hidden="true">{sign}</span> {text}
    </>
  )
  if (onClick === null || from.status === null) return <span class={`link ${tone}`}>{content}</span>
  return (
    <ActionButton class={`link ${tone}`} label={label} onAct={onClick}>
      {content}
    </ActionButton>
  )
}
