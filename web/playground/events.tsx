/** The event list, newest first, with the paper's rule for each. A click seeks to that event. */
import { useState } from 'preact/hooks'
import type { LoggedEvent } from '../../src/sim/play/scene.js'
import { simplifyEvents } from './plain-events.js'

const SHOWN = 80

export function Events(props: {
  readonly happenings: readonly LoggedEvent[]
  /** Default: ms since the start. */
  readonly timeOf?: (atMs: number) => string
  onSeek(event: number): void
}) {
  const { timeOf = (atMs) => `${atMs.toFixed(0)} ms` } = props
  const [details, setDetails] = useState(false)
  const some = simplifyEvents(props.happenings).filter(({ isDetail }) => details || !isDetail)
  const shown = some.slice(-SHOWN).reverse()
  return (
    <>
      <label class="check">
        <input
          type="checkbox"
          checked={details}
          onChange={(event) => setDetails(event.currentTarget.checked)}
        />
        Every message and detail
      </label>
      <ol class="events" reversed>
        {shown.map(({ event, atMs, node, text, rule, kind }, i) => (
          <li key={`${event} ${shown.length - i}`} class={kind}>
            <button
              type="button"
              title="Go back to this moment"
              onClick={() => props.onSeek(kind === 'action' ? event + 1 : event)}
            >
              <span class="number muted">{timeOf(atMs)}</span>{' '}
              <span>
                {node !== null && <b>{node}</b>} {text}
              </span>
            </button>
            {rule !== null && <span class="badge">{rule}</span>}
          </li>
        ))}
      </ol>
    </>
  )
}
