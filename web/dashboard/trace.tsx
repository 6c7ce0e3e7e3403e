/** The Trace tab: writes a key, and shows the path of that write through the nodes. */
import { useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import type { CommandTrace, RequestTrace, Step } from '../../src/diagnostics/trace/trace.js'
import { milliseconds, sectionsOf } from '../../src/diagnostics/trace/words.js'
import { Badge, Panel } from '../shared/components.js'
import { ActionButton } from './actions.js'
import { post } from './api.js'
import { parseBytes } from './bytes.js'
import { Lanes, Legend, phaseOf } from './trace-lanes.js'

/** Longer than the node's own timeout for a trace, which is 30 s. */
const TIMEOUT_MS = 33_000

export function Trace({ cluster: { mayWrite } }: { cluster: ClusterAnswer }) {
  const [key, setKey] = useState('')
  const [value, setValue] = useState('')
  const [result, setResult] = useState<CommandTrace | Error | 'running' | null>(null)
  const run = async (event: Event) => {
    event.preventDefault()
    setResult('running')
    setResult(await tracePut(key, value).catch((error: Error) => error))
  }
  if (!mayWrite)
    return (
      <Panel title="Trace a write">
        <p class="muted">
          This dashboard is read-only. Start the node with <code>--dashboard=write</code>, or run{' '}
          <code>quorate put KEY VALUE --trace</code>.
        </p>
      </Panel>
    )
  const trace = result === 'running' || result instanceof Error ? null : result
  return (
    <>
      <Panel title="Trace a write">
        <form class="trace-form" onSubmit={run}>
          <label>
            Key <input required value={key} onInput={(e) => setKey(e.currentTarget.value)} />
          </label>
          <label>
            Value <input value={value} onInput={(e) => setValue(e.currentTarget.value)} />
          </label>
          <ActionButton class="primary" isBusy={result === 'running'}>
            Write and trace
          </ActionButton>
          <p aria-live="polite">
            {result === null && (
              <span class="muted">The write is real, and replaces the key's value.</span>
            )}
            {result === 'running' && 'Writing …'}
            {result instanceof Error && `No trace: ${result.message}`}
            {trace !== null && <Outcome trace={trace} />}
          </p>
        </form>
      </Panel>
      {trace !== null &&
        sectionsOf(trace).map(([title, request]) => (
          <Section key={title} {...{ title, trace, request }} />
        ))}
    </>
  )
}

/** `typed` is the key in the notation of the Keys tab. */
async function tracePut(typed: string, value: string): Promise<CommandTrace> {
  const bytes = parseBytes(typed)
  const key = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  if (key.includes('\ufffd')) throw new Error('the key must be UTF-8 text')
  return post('trace', { key, value }, { timeoutMs: TIMEOUT_MS })
}

function Outcome({ trace: { error, command, nodes } }: { trace: CommandTrace }) {
  const answered = command?.steps.findLast(({ kind }) => kind === 'answered')
  const unknown = nodes.flatMap((one) =>
    one.unknown ? `${one.name} is unknown: ${one.unknown}.` : [],
  )
  return (
    <>
      <Badge tone={error === null ? 'good' : 'bad'}>{error === null ? 'Written' : 'Error'}</Badge>{' '}
      {error ?? (answered === undefined ? unknown.join(' ') : `in ${milliseconds(answered.atMs)}`)}
    </>
  )
}

function Section(props: { title: string; trace: CommandTrace; request: RequestTrace }) {
  const { title, trace, request } = props
  const [pointed, point] = useState<Step | null>(null)
  const errorMs = Math.max(0.1, ...trace.nodes.map(({ clockErrorMs }) => clockErrorMs ?? 0))
  return (
    <Panel title={title} aside={<Legend steps={request.steps} />}>
      <Lanes {...{ trace, request, pointed, point }} />
      {request.missing.length > 0 && (
        <ul class="trace-missing" aria-label="Missing">
          {request.missing.map(({ node, state, text }) => (
            <li key={node + text}>
              <Badge tone={state === 'no-quorum' ? 'bad' : 'warn'}>{node}</Badge> {text}
            </li>
          ))}
        </ul>
      )}
      <ol class="trace-steps" aria-label="Steps" onPointerLeave={() => point(null)}>
        {request.steps.map((step, i) => (
          <li key={i} class={step === pointed ? 'pointed' : ''} onPointerEnter={() => point(step)}>
            <span class="number muted">{milliseconds(step.atMs)}</span> <strong>{step.node}</strong>{' '}
            <span class={phaseOf(step)}>{step.text}</span>
          </li>
        ))}
      </ol>
      <p class="muted trace-note">
        Long waits are drawn shorter. A node's times may be off by {milliseconds(errorMs)}.
        {trace.protocol === 'pbft' && ' Each step is reported by one replica, and is not verified.'}
      </p>
    </Panel>
  )
}
