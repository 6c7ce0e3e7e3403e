/** The first line of the page: how the cluster is. Then what to do about it. */
import { Badge, Panel } from '../shared/components.js'
import type { Problem, Verdict } from './verdict.js'

const SIGNS = { good: '✓', warn: '!', bad: '✕' } as const

export function Summary({ verdict }: { verdict: Verdict }) {
  const { tone, title, text } = verdict
  return (
    <div class={`verdict ${tone}`} role="status">
      <span class="sign" aria-hidden="true">
        {SIGNS[tone]}
      </span>
      <p>
        <strong>{title}.</strong> {text}
      </p>
    </div>
  )
}

export function Problems({ problems }: { problems: readonly Problem[] }) {
  if (problems.length === 0) return null
  return (
    <Panel title="What to do">
      <ul class="problems">
        {problems.map(({ tone, text, cause, advice, command }) => (
          <li key={text}>
            <Badge tone={tone}>{tone === 'bad' ? 'problem' : 'notice'}</Badge>
            <div>
              <strong>{text}</strong> {cause} {advice}
              {command !== undefined && <pre class="command">{command}</pre>}
            </div>
          </li>
        ))}
      </ul>
    </Panel>
  )
}
