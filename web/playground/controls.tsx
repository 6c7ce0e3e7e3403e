/** The controls that inject faults into nodes, messages and the network. */
import type { ActionName } from '../../src/sim/play/actions.js'
import { messageArguments } from '../../src/sim/play/actions.js'
import type { MessageScene, NodeScene, Scene } from '../../src/sim/play/scene.js'
import { isLeading, roleLabel } from './words.js'

export type Act = (name: ActionName, ...on: string[]) => void

const HONEST = 'honest'
/** The subset of the simulator's Byzantine behaviours that a reader of the paper would expect. */
const BEHAVIOURS = {
  [HONEST]: 'honest',
  silent: 'silent: sends nothing',
  'mute-to-some': 'silent to some replicas only',
  equivocate: 'equivocating: sends conflicting messages',
  'forged-votes': 'forging the votes of others',
  'wrong-replies': 'sending wrong replies to clients',
  'lying-view-change': 'hiding what was prepared in view changes',
  'lying-new-view': 'starting new views with wrong batches',
  slow: 'proposing as late as it can',
} as const
const DELAY_MS = 100
/** Network presets, keyed by the percentage of lost messages and the delay in ms. */
const NETWORKS = {
  '0 0': 'reliable',
  '10 0': 'loses 10 %',
  '30 0': 'loses 30 %',
  '0 100': 'slow',
  '10 100': 'slow and lossy',
} as const

export function NodeControls(props: {
  readonly node: NodeScene
  readonly scene: Scene
  readonly protocol: 'raft' | 'pbft'
  /** True if the seed chooses the faults and the faulty replicas, so the user cannot. */
  readonly isDrawn: boolean
  readonly act: Act
}) {
  const { node, scene, protocol, isDrawn, act } = props
  const { id, life, core } = node
  const button = (name: ActionName, text: string, title: string) => (
    <button type="button" title={title} onClick={() => act(name, id)}>
      {text}
    </button>
  )
  const others = scene.nodes.filter((other) => other.id !== id)
  const isCut = (other: string) =>
    scene.cutLinks.some(({ from, to }) => from === id && to === other)
  return (
    <>
      <p>
        <b>{id}</b>: {roleLabel(node)}
        {core && `, has committed up to entry ${core.commitIndex}`}
        {core?.timer && `, ${core.timer.name} ${core.timer.elapsed} of ${core.timer.of} ticks`}
      </p>
      <div class="buttons">
        {life === 'down' && button('start', 'Start', 'Restarts from the data on its disk')}
        {life === 'paused' && button('resume', `Resume ${id}`, 'It catches up on what it missed')}
        {(life === 'up' || life === 'starting') && (
          <>
            {button('kill', 'Kill', 'The process exits immediately, as with kill -9')}
            {button('power', 'Cut power', 'Data that was not synced to disk is lost')}
            {button('stop', 'Stop', 'Graceful shutdown: a leader transfers leadership first')}
            {button(
              'pause',
              // Include the id, because the time controls also have a "Pause" button.
              `Pause ${id}`,
              'The process freezes, and resumes with stale state',
            )}
          </>
        )}
        {life === 'up' &&
          protocol === 'raft' &&
          !isLeading(core) &&
          button('timeout', 'Time out', 'Its election timer expires now')}
      </div>
      <fieldset class="buttons" aria-label={`Links of ${id}`}>
        <span class="muted">Links:</span>
        {others.map((other) => (
          <button
            key={other.id}
            type="button"
            aria-pressed={isCut(other.id)}
            onClick={() => act(isCut(other.id) ? 'join' : 'cut', id, other.id)}
          >
            {isCut(other.id) ? `Reconnect ${other.id}` : `Cut ${other.id}`}
          </button>
        ))}
        {button('isolate', 'Isolate', 'Cuts all of its links')}
      </fieldset>
      {protocol === 'pbft' && !isDrawn && (
        <label>
          This replica is{' '}
          <select
            value={node.byzantine ?? HONEST}
            onChange={(event) => act('behave', id, event.currentTarget.value)}
          >
            {Object.entries(BEHAVIOURS).map(([kind, words]) => (
              <option key={kind} value={kind}>
                {words}
              </option>
            ))}
          </select>
        </label>
      )}
    </>
  )
}

export function MessageControls({
  messages,
  act,
}: {
  messages: readonly MessageScene[]
  act: Act
}) {
  const shown = messages.filter(({ isLost }) => !isLost)
  return (
    <details class="messages">
      <summary>Messages in flight: {shown.length}</summary>
      <ul>
        {shown.map(({ key, from, to, label }) => (
          <li key={key}>
            <span>
              {from} → {to}: {label}
            </span>
            <span class="buttons">
              <button type="button" onClick={() => act('lose', ...messageArguments(key))}>
                Lose
              </button>
              <button
                type="button"
                onClick={() => act('delay', ...messageArguments(key), String(DELAY_MS))}
              >
                Delay
              </button>
            </span>
          </li>
        ))}
      </ul>
    </details>
  )
}

export function NetworkControls({ scene, act }: { scene: Scene; act: Act }) {
  const network = `${scene.network?.lostPercent} ${scene.network?.delayMs}`
  return (
    <div class="buttons">
      <button
        type="button"
        onClick={() => act('write')}
        title="A client sends a write to the cluster"
      >
        Client writes
      </button>
      <button type="button" disabled={scene.cutLinks.length === 0} onClick={() => act('heal')}>
        Reconnect all
      </button>
      <label>
        Network{' '}
        <select
          value={network}
          onChange={(event) => {
            const [lost = '0', ms = '0'] = event.currentTarget.value.split(' ')
            act('network', lost, ms)
          }}
        >
          {!(network in NETWORKS) && (
            <option value={network} disabled>
              other faults
            </option>
          )}
          {Object.entries(NETWORKS).map(([value, words]) => (
            <option key={value} value={value}>
              {words}
            </option>
          ))}
        </select>
      </label>
    </div>
  )
}
