/** Lists the cron jobs with their next and last runs. */
import type { CronEntry } from '../../src/diagnostics/dashboard-tables.js'
import { Badge, Panel } from '../shared/components.js'
import { escapeSingleLine, FailureView, Time } from './table-parts.js'

/** A run is shown as late only after this delay. */
const LATE_MS = 10_000

export function Crons({ crons, now }: { crons: readonly CronEntry[]; now: number }) {
  return (
    <Panel title="Cron jobs">
      <ul class="cards">
        {crons.map(({ name, pattern, timezone, nextAt, lastAt, isRunning, failure }) => (
          <li key={name}>
            <header>
              <h3 class="mono">
                {escapeSingleLine(name)} {isRunning && <Badge tone="good">running</Badge>}{' '}
                {nextAt !== null && nextAt < now - LATE_MS && <Badge tone="warn">late</Badge>}
              </h3>
              <span>
                <code>{escapeSingleLine(pattern)}</code>{' '}
                <span class="muted">{escapeSingleLine(timezone)}</span>
              </span>
            </header>
            <p>
              <span class="muted">Next run:</span>{' '}
              {nextAt === null ? (
                'never'
              ) : (
                <>
                  {inZone(nextAt, timezone)} ({escapeSingleLine(timezone)}),{' '}
                  <Time at={nextAt} now={now} />
                </>
              )}
            </p>
            <p>
              <span class="muted">Last run:</span>{' '}
              {lastAt === null ? 'none yet' : <Time at={lastAt} now={now} />}
            </p>
            {failure !== null && (
              <>
                <p>
                  <span class="muted">Last failure:</span> <Time at={failure.at} now={now} />
                </p>
                <FailureView failure={failure} />
              </>
            )}
          </li>
        ))}
      </ul>
    </Panel>
  )
}

/** Falls back to UTC if the browser does not know the time zone. */
function inZone(at: number, timeZone: string): string {
  try {
    return new Date(at).toLocaleString('en-GB', {
      timeZone,
      dateStyle: 'medium',
      timeStyle: 'short',
    })
  } catch {
    return new Date(at).toISOString()
  }
}
