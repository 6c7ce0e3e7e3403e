/** The playground with recordings of a real cluster instead of a simulated one. */
import { useEffect, useState } from 'preact/hooks'
import type { IncidentFile } from '../../../src/diagnostics/incident/incident.js'
import type { EpisodeSummary } from '../../../src/sim/play/incident/summary.js'
import { ThemeButton } from '../../shared/theme.js'
import { IncidentSummary } from './account.js'
import './incident.css'
import { filesFrom, readChosenFiles } from './sources.js'
import { ReplayView } from './stage.js'
import { useReplay } from './use-replay.js'

export function IncidentPage({ link }: { link: URLSearchParams }) {
  const { summary, moment, problem, isOpening, send } = useReplay()
  const [files, setFiles] = useState<readonly IncidentFile[] | null>(null)
  const [unread, setUnread] = useState('')
  const [episode, setEpisode] = useState<EpisodeSummary | null>(null)
  const open = (reading: Promise<readonly IncidentFile[]>, replaysAll: boolean) =>
    reading.then(
      (read) => {
        setFiles(read)
        setUnread('')
        if (read.length > 0) send({ type: 'open', files: read, replaysAll })
      },
      (error: Error) => {
        setFiles([])
        setUnread(error.message)
      },
    )
  const show = (one: EpisodeSummary | null) => {
    setEpisode(one)
    // Seek into the fault if the leader survived it, and otherwise to the end of the election.
    const atMs = one?.isLeaderChange === false ? (one.fromMs + 3 * one.toMs) / 4 : one?.toMs
    send({ type: 'seek', atMs: atMs ?? Number.POSITIVE_INFINITY })
  }
  useEffect(() => {
    document.title = 'Quorate incident'
    open(filesFrom(link.get('incident') ?? ''), link.get('replay') === 'all')
  }, [])
  useEffect(() => {
    if (summary !== null) show(summary.episodes[0] ?? null)
  }, [summary])

  return (
    <main class="incident">
      <header class="top">
        <h1>Quorate incident</h1>
        <div class="buttons">
          <input
            type="file"
            multiple
            aria-label="Open recordings"
            onChange={({ currentTarget }) => open(readChosenFiles(currentTarget.files), false)}
          />
          <ThemeButton />
        </div>
      </header>
      {unread + problem !== '' && (
        <p class="broken bad" role="alert">
          {unread || problem}
        </p>
      )}
      {(files === null || isOpening) && <p role="status">Reading the recordings …</p>}
      {files?.length === 0 && summary === null && (
        <p>
          Choose the recordings of one or several nodes, such as those of{' '}
          <code>quorate incident save</code>. They stay in this browser.
        </p>
      )}
      {summary !== null && (
        <IncidentSummary
          {...{ summary, episode }}
          onChoose={show}
          onReplayAll={() => open(Promise.resolve(files ?? []), true)}
        />
      )}
      {summary !== null && moment !== null && (
        <ReplayView {...{ summary, moment, episode, send }} />
      )}
      <footer class="muted">
        {summary?.recordings.map(({ file, replay }, i) => (
          <p key={i}>
            <code>{file}</code>: {replay}
          </p>
        ))}
        <p>
          Messages are drawn slower than they were. Keys: space plays and pauses, the arrows step
          forwards and back.
        </p>
      </footer>
    </main>
  )
}
