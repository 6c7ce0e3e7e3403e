/** Summarizes an incident: each episode's cause, leader and duration, and any missing data. */
import { timeOfDay } from '../../../src/diagnostics/incident/words.js'
import type { EpisodeSummary, Summary } from '../../../src/sim/play/incident/summary.js'
import { Panel } from '../../shared/components.js'

export function IncidentSummary(props: {
  readonly summary: Summary
  readonly episode: EpisodeSummary | null
  onChoose(episode: EpisodeSummary): void
  onReplayAll(): void
}) {
  const { summary, episode, onChoose, onReplayAll } = props
  const { episodes, caveats, protocol } = summary
  const date = new Date(episode?.fromMs ?? summary.fromMs).toUTCString().replace('GMT', 'UTC')
  return (
    <Panel title="What happened" aside={<span class="muted">{date}</span>}>
      <div class="account">
        {episode !== null && (
          <dl class="facts">
            <Fact name="Cause" value={episode.cause} />
            <Fact
              name={`${protocol === 'raft' ? 'Leader' : 'Primary'} afterwards`}
              value={episode.leader}
            />
            <Fact name="Duration" value={episode.duration} />
          </dl>
        )}
        <p class="paragraph">{episode?.text ?? summary.calm}</p>
        {episodes.length > 1 && (
          <fieldset class="buttons episodes" aria-label="Episodes, the worst first">
            {episodes.map((one, i) => (
              <button
                key={i}
                type="button"
                aria-pressed={one === episode}
                onClick={() => onChoose(one)}
              >
                <span class="muted">{timeOfDay(one.fromMs)}</span> {one.cause}
                {one.count > 1 && <span class="muted"> ×{one.count}</span>}
              </button>
            ))}
          </fieldset>
        )}
        {caveats.length > 0 && (
          <ul class="caveats warn" aria-label="What is missing">
            {caveats.map((one) => (
              <li key={one}>{one}</li>
            ))}
          </ul>
        )}
        {summary.hasUnreplayed && (
          <p>
            <button type="button" onClick={onReplayAll}>
              Replay with this build
            </button>{' '}
            <span class="muted">The recorded states show whether the replay diverges.</span>
          </p>
        )}
      </div>
    </Panel>
  )
}

function Fact({ name, value }: { name: string; value: string }) {
  return (
    <div>
      <dt class="muted">{name}</dt>
      <dd>{value}</dd>
    </div>
  )
}
