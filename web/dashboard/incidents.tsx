/** Lists the incidents that the nodes have recorded. Each opens in the playground. */
import { useState } from 'preact/hooks'
import { concat, fromHex } from '../../src/base/bytes.js'
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import type { ListIncidentsResponse } from '../../src/gen/quorate/v1/incidents.js'
import { Panel } from '../shared/components.js'
import { HANDOVER, type Handover } from '../shared/handover.js'
import { post } from './api.js'
import { usePolledRead } from './use-polled.js'

const EVERY_MS = 5_000
/** Recordings belong to the same incident if their times are this close. */
const SAME_MS = 30_000
const SHOWN_MAX = 200
/** The timeout for one node's list. It is short, so that a frozen peer does not delay the rest. */
const LIST_TIMEOUT_MS = 2_500

const REASONS: ReadonlyMap<string, string> = new Map([
  ['election', 'an election'],
  ['stepdown', 'a leader stepped down'],
  ['wait', 'a write waited too long'],
  ['corrupt', 'the states of members differ'],
  ['error', 'a node exited with an error'],
])

type Node = Pick<ClusterAnswer['nodes'][number], 'id' | 'name'>
type Stored = ListIncidentsResponse['incidents'][number] & { readonly node: Node }
type File = Extract<Handover, { files: unknown }>['files'][number]

export function Incidents({ cluster: { nodes } }: { cluster: ClusterAnswer }) {
  const { stored, problems } = useStored(nodes)
  const [unread, setUnread] = useState<readonly string[]>([])
  const show = (read: readonly (readonly [Node, () => Promise<File>])[]) =>
    openInPlayground(read, setUnread)
  const now = (
    <button type="button" onClick={() => show(nodes.map((node) => [node, () => capture(node)]))}>
      Open the last few minutes
    </button>
  )
  const incidents = grouped(stored ?? []).slice(0, SHOWN_MAX)
  return (
    <Panel title="Incidents" aside={now}>
      {[...problems, ...unread].map((one) => (
        <p key={one} class="muted" role="status">
          {one}
        </p>
      ))}
      {stored === null && <p role="status">Loading …</p>}
      {stored?.length === 0 && problems.length < nodes.length && (
        <p class="muted">
          No incidents. A node records one after an election, a slow write or an error.
        </p>
      )}
      {incidents.length > 0 && (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                <th scope="col">When</th>
                <th scope="col">What</th>
                <th scope="col">Recorded by</th>
                <td />
              </tr>
            </thead>
            <tbody>
              {incidents.map((files) => (
                <tr key={files[0]?.name}>
                  <th scope="row">
                    {new Date(files[0]?.atMs ?? 0).toUTCString().replace('GMT', 'UTC')}
                  </th>
                  <td>{distinct(files.map(({ reason }) => REASONS.get(reason) ?? reason))}</td>
                  <td>{distinct(files.map(({ node }) => node.name).sort())}</td>
                  <td>
                    <button
                      type="button"
                      onClick={() =>
                        show(files.map(({ node, name }) => [node, () => read(node, name)]))
                      }
                    >
                      Open
                    </button>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </Panel>
  )
}

function distinct(texts: readonly string[]): string {
  return [...new Set(texts)].join(', ')
}

/** Groups the recordings by incident, newest first. */
function grouped(stored: readonly Stored[]): Stored[][] {
  const groups: Stored[][] = []
  for (const one of [...stored].sort((a, b) => a.atMs - b.atMs)) {
    const last = groups.at(-1)
    if (last !== undefined && one.atMs - (last[0]?.atMs ?? 0) <= SAME_MS) last.push(one)
    else groups.push([one])
  }
  return groups.reverse()
}

function useStored(nodes: readonly Node[]) {
  const read = async (signal: AbortSignal) => {
    const problems: string[] = []
    const of = async (node: Node) => {
      const options = { signal, timeoutMs: LIST_TIMEOUT_MS }
      const answer = await post<ListIncidentsResponse>(
        'incidents',
        { node: node.id },
        options,
      ).catch(
        (error: Error) => void problems.push(`${node.name} could not be queried: ${error.message}`),
      )
      if (answer?.isRecording === false) problems.push(`${node.name} has recording disabled.`)
      return answer?.incidents.map((one) => ({ ...one, node })) ?? []
    }
    return { stored: (await Promise.all(nodes.map(of))).flat(), problems: problems.sort() }
  }
  const { answer } = usePolledRead(nodes.map(({ id }) => id).join(), read, EVERY_MS)
  return answer ?? { stored: null, problems: [] }
}

async function capture(node: Node): Promise<File> {
  const taken = await post<{ name: string; fileName: string }>('capture-incident', {
    node: node.id,
  })
  return { ...(await read(node, taken.name)), name: taken.fileName }
}

async function read(node: Node, name: string): Promise<File> {
  const parts: Uint8Array[] = []
  let position = 0
  do {
    const fields = { node: node.id, name, position }
    const { part, next } = await post<{ part: string; next: number }>('read-incident', fields)
    parts.push(fromHex(part) ?? new Uint8Array())
    position = next
  } while (position !== 0)
  return { name, bytes: concat(parts) }
}

/** Opens the tab before the download, since a browser permits that only during the click. */
function openInPlayground(
  reads: readonly (readonly [Node, () => Promise<File>])[],
  report: (problems: readonly string[]) => void,
): void {
  const page = open('playground/#incident=dashboard')
  if (page === null) return report(['The browser did not open a new tab. Allow it for this page.'])
  const problems: string[] = []
  const reading = reads.map(([node, read]) =>
    read().catch(
      (error: Error) => void problems.push(`${node.name} could not be read: ${error.message}`),
    ),
  )
  const handover = Promise.all(reading).then((all): Handover => {
    report(problems)
    const files = all.flatMap((file) => file ?? [])
    return files.length > 0 ? { files } : { problem: problems.join('. ') }
  })
  // Keep listening, because the playground requests the files again after a reload.
  const onMessage = async ({ data, origin, source }: MessageEvent) => {
    if (page.closed) removeEventListener('message', onMessage)
    if (source === page && origin === location.origin && data === HANDOVER)
      page.postMessage(await handover, location.origin)
  }
  addEventListener('message', onMessage)
}
