/** The versions of a key, newest first, and what each one changed. */
import { useState } from 'preact/hooks'
import { Panel } from '../shared/components.js'
import { Difference } from './difference.js'
import { readKey, type Version } from './store.js'

const READ_AT_ONCE = 5
const NOTHING = new Uint8Array()

/** Lists a key's versions. The list stays in place when the key changes, so that it can be read. */
export function KeyHistory({ newest }: { newest: Version }) {
  const [loaded, setLoaded] = useState<readonly Version[]>([])
  const [end, setEnd] = useState('')
  const versions = loaded.length === 0 ? [newest] : loaded
  const hasNewer = versions[0]?.modRevision !== newest.modRevision
  const load = async () => {
    const found: Version[] = []
    let at = versions.at(-1) ?? newest
    try {
      for (let i = 0; i < READ_AT_ONCE; i++) {
        const before = await readKey(at.key, at.modRevision - 1)
        if (before === null) {
          setEnd('It did not exist before that.')
          break
        }
        found.push(before)
        at = before
      }
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error)
      setEnd(message.includes('compacted') ? 'Older versions were compacted.' : message)
    }
    setLoaded([...versions, ...found])
  }
  const restart = () => {
    setLoaded([])
    setEnd('')
  }
  return (
    <Panel
      title="History"
      aside={
        hasNewer && (
          <button type="button" onClick={restart}>
            Show the newest version
          </button>
        )
      }
    >
      <ol class="versions">
        {versions.map(({ modRevision, value }, i) => {
          const before = versions[i + 1]?.value
          return (
            <li key={modRevision}>
              <h3>Revision {modRevision}</h3>
              {/* The oldest loaded version has no diff until its predecessor is loaded. */}
              {(before !== undefined || end !== '') && (
                <Difference before={before ?? NOTHING} after={value} />
              )}
            </li>
          )
        })}
      </ol>
      {end === '' ? (
        <button type="button" onClick={load}>
          Show older versions
        </button>
      ) : (
        <p class="muted">{end}</p>
      )}
    </Panel>
  )
}
