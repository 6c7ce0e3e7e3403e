/** Draws each node's log as a strip, with one colour per term and committed entries filled. */
import { useEffect, useRef } from 'preact/hooks'
import type { EntryScene, NodeScene, Scene } from '../../src/sim/play/scene.js'
import type { LogsById } from './down-logs.js'
import { hueOf, roleLabel } from './words.js'

export function Logs(props: {
  readonly scene: Scene
  readonly protocol: 'raft' | 'pbft'
  readonly downLogs?: LogsById
}) {
  const { scene, protocol, downLogs = {} } = props
  const logOf = ({ id, core }: NodeScene) => core?.log ?? downLogs[id] ?? []
  const first = Math.min(...scene.nodes.flatMap((node) => logOf(node)[0]?.index ?? []))
  const last = Math.max(0, ...scene.nodes.flatMap((node) => logOf(node).at(-1)?.index ?? []))
  const indices = Array.from({ length: Math.max(0, last - first + 1) }, (_, i) => first + i)
  const disputed = new Set(indices.filter((index) => digestsAt(scene, index).size > 1))
  const strip = useRef<HTMLDivElement>(null)
  // Keep the newest entries in view, since they are the ones that change.
  useEffect(() => {
    if (strip.current !== null) strip.current.scrollLeft = strip.current.scrollWidth
  }, [last])
  return (
    <>
      <div class="scroll" ref={strip}>
        <table class="logs">
          <thead>
            <tr>
              <th scope="col">Node</th>
              {indices.map((index) => (
                <th key={index} scope="col" class="number">
                  {index}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {scene.nodes.map((node) => (
              <tr key={node.id} class={node.life}>
                <th scope="row">
                  {node.id} <span class="muted">{roleLabel(node)}</span>
                </th>
                {indices.map((index) => (
                  <td key={index}>
                    <Entry
                      entry={logOf(node).find((one) => one.index === index)}
                      isDisputed={disputed.has(index)}
                    />
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="muted legend">
        <span class="entry committed">x</span> committed{' '}
        {protocol === 'pbft' && (
          <>
            <span class="entry prepared">x</span> prepared{' '}
          </>
        )}
        <span class="entry stored">x</span> on disk, not committed{' '}
        {protocol === 'raft' && (
          <>
            <span class="entry written">x</span> not on disk yet{' '}
          </>
        )}
        · one colour for each {protocol === 'raft' ? 'term' : 'view'}
        {Object.keys(downLogs).length > 0 && ' · faded: as it was when the node went down'}
        {disputed.size > 0 &&
          ' · red: the replicas have different batches, so their digest is shown'}
      </p>
    </>
  )
}

/** Returns the nodes' digests at an index. More than one means that they disagree. */
function digestsAt({ nodes }: Scene, index: number): ReadonlySet<string> {
  const entries = nodes.flatMap(({ core }) => core?.log.filter((one) => one.index === index) ?? [])
  return new Set(entries.flatMap(({ digest }) => digest ?? []))
}

function Entry(props: { entry: EntryScene | undefined; isDisputed: boolean }) {
  const { entry, isDisputed } = props
  if (entry === undefined) return null
  const { term, label, stage, digest } = entry
  return (
    <span
      class={`entry ${stage}${isDisputed ? ' disputed' : ''}`}
      style={{ '--term': hueOf(term) }}
      title={`${label}, term or view ${term}, ${stage}${digest === null ? '' : `, digest ${digest}`}`}
    >
      {label}
      {isDisputed && <code> {digest?.slice(0, 2)}</code>}
      <span class="unseen">{`, term or view ${term}, ${stage}`}</span>
    </span>
  )
}
