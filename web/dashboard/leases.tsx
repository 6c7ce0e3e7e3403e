/** The tab that shows lock holders, election winners and the remaining time of each lease. */
import type { LeasesAnswer } from '../../src/diagnostics/dashboard-answers.js'
import { Panel } from '../shared/components.js'
import { formatBytes, fromBase64 } from './bytes.js'
import { formatDuration } from './table-parts.js'
import { usePolled } from './use-polled.js'

export function Leases() {
  const { answer, problem } = usePolled<LeasesAnswer>('leases')
  if (answer === null) return <p role="status">{problem === '' ? 'Loading …' : problem}</p>
  const { claims, leases, leasesTotal, seesAll } = answer
  return (
    <>
      <Panel title="Locks and elections">
        {claims.length === 0 ? (
          <p class="muted">
            No locks or elections. Try <code>quorate lock mine sleep 60</code> or{' '}
            <code>quorate elect chief me</code>.
          </p>
        ) : (
          <div class="scroll">
            <table>
              <thead>
                <tr>
                  <th scope="col">Name</th>
                  <th scope="col" class="number" title="Unless its holder renews the lease">
                    Expires in
                  </th>
                  <th scope="col">Held by</th>
                  <th scope="col" class="number">
                    Waiting
                  </th>
                </tr>
              </thead>
              <tbody>
                {claims.map(({ name, value, lease, leftSeconds, waiting }) => (
                  <tr key={name}>
                    <th scope="row" class="mono">
                      {formatBytes(fromBase64(name))}
                    </th>
                    <td class="number">{formatDuration(leftSeconds)}</td>
                    <td>
                      {value !== '' && <strong>{formatBytes(fromBase64(value))} </strong>}
                      <span class="muted mono">lease {lease}</span>
                    </td>
                    <td class="number">{waiting}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
      </Panel>
      <Panel
        title="Leases"
        aside={
          leasesTotal > leases.length && (
            <span class="muted">
              the first {leases.length} of {leasesTotal.toLocaleString('en')}
            </span>
          )
        }
      >
        {!seesAll && <p class="muted">You see only the leases whose keys you may read.</p>}
        {leases.length === 0 ? (
          <p class="muted">No leases. A lease deletes its keys when its owner stops renewing it.</p>
        ) : (
          <div class="scroll">
            <table>
              <thead>
                <tr>
                  <th scope="col">Lease</th>
                  <th scope="col" class="number" title="Unless its owner renews it">
                    Expires in
                  </th>
                  <th scope="col">Keys</th>
                  <th scope="col" class="number">
                    TTL
                  </th>
                </tr>
              </thead>
              <tbody>
                {leases.map(({ id, ttlSeconds, leftSeconds, keys, keysTotal }) => (
                  <tr key={id}>
                    <th scope="row" class="mono">
                      {id}
                    </th>
                    <td class="number">
                      <progress max={ttlSeconds} value={leftSeconds} aria-hidden="true" />{' '}
                      {formatDuration(leftSeconds)}
                    </td>
                    <td class="mono keys-of">
                      {keys.map((key) => formatBytes(fromBase64(key))).join(', ')}
                      {keysTotal > keys.length && ` and ${keysTotal - keys.length} more`}
                    </td>
                    <td class="number">{formatDuration(ttlSeconds)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
      </Panel>
    </>
  )
}
