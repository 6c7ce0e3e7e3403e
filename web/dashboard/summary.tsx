/** The page's top line with the health of the cluster and its queues, and the list of problems. */
import type { ComponentChildren } from 'preact'
import type { TablesNotice } from '../../src/diagnostics/dashboard-tables.js'
import { Badge, Panel } from '../shared/components.js'
import { CRONS, formatCount, formatDuration, linkTo } from './table-parts.js'
import type { ClusterHealth, Problem } from './verdict.js'

const SIGNS = { good: '✓', warn: '!', bad: '✕' } as const

/** The same threshold as in the alert QuorateJobsWait. */
const LONG_WAIT_MS = 600_000
const FINDINGS_MAX = 3
const CRON = '~cron'

export function Summary(props: { verdict: ClusterHealth; tables: readonly TablesNotice[] }) {
  const { title, text } = props.verdict
  const findings = findingsIn(props.tables)
  const tone = props.verdict.tone === 'good' && findings.length > 0 ? 'warn' : props.verdict.tone
  return (
    <Line tone={tone}>
      <strong>{title}.</strong> <WithCode text={text} /> <Findings findings={findings} />
    </Line>
  )
}

/** The summary for `quorate tables dashboard`, which shows no nodes. */
export function JobsSummary({ tables }: { tables: readonly TablesNotice[] }) {
  const findings = findingsIn(tables)
  if (findings.length === 0) return null
  return (
    <Line tone="warn">
      <Findings findings={findings} />
    </Line>
  )
}

function Line({ tone, children }: { tone: ClusterHealth['tone']; children: ComponentChildren }) {
  return (
    <div class={`verdict ${tone}`} role="status">
      <span class="sign" aria-hidden="true">
        {SIGNS[tone]}
      </span>
      <p>{children}</p>
    </div>
  )
}

interface Finding {
  readonly text: string
  readonly link: string
}

function findingsIn(tables: readonly TablesNotice[]): Finding[] {
  const queues = tables.flatMap(({ prefix, queues }) => queues.map((one) => ({ prefix, ...one })))
  const dead = queues.filter(({ dead }) => dead > 0)
  const late = queues.filter(({ waitedMs }) => waitedMs > LONG_WAIT_MS)
  return [
    ...dead.map(({ prefix, name, dead }) => ({
      text: `The queue ${name} has ${formatCount(dead, 'dead job')}.`,
      link: linkTo(prefix, name, 'dead'),
    })),
    ...late.map(({ prefix, name, waitedMs }) => {
      const time = formatDuration(Math.round(waitedMs / 1_000))
      return name.endsWith(CRON)
        ? {
            text: `The cron job ${name.slice(0, -CRON.length)} is ${time} late.`,
            link: linkTo(prefix, CRONS),
          }
        : {
            text: `A job of ${name} has waited for ${time}.`,
            link: linkTo(prefix, name, 'waiting'),
          }
    }),
  ]
}

function Findings({ findings }: { findings: readonly Finding[] }) {
  const more = findings.length - FINDINGS_MAX
  return (
    <span class="findings">
      {findings.slice(0, FINDINGS_MAX).flatMap(({ text, link }, at) => [
        <a key={at} href={link}>
          {text}
        </a>,
        ' ',
      ])}
      {more > 0 && `And ${more} more.`}
    </span>
  )
}

/** Shows a node's message, in which backticks enclose a command. */
export function WithCode({ text }: { text: string }) {
  const parts = text.split(/`([^`]+)`/)
  return <>{parts.map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>))}</>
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
              <strong>
                <WithCode text={text} />
              </strong>{' '}
              <WithCode text={cause === undefined ? advice : `${cause} ${advice}`} />
              {command !== undefined && <pre class="command">{command}</pre>}
            </div>
          </li>
        ))}
      </ul>
    </Panel>
  )
}
