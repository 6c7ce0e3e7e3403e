/** The dashboard's root component: the tabs, with the cluster's health above each of them. */
import { useEffect, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/replica/dashboard-answers.js'
import icon from '../shared/icon.svg'
import { ThemeButton } from '../shared/theme.js'
import { Charts } from './charts.js'
import { Evidence } from './evidence.js'
import { FaultBanner } from './fault-banner.js'
import { Incidents } from './incidents.js'
import { Keys } from './keys.js'
import { Leases } from './leases.js'
import { Links } from './links.js'
import { Login } from './login.js'
import { Nodes } from './nodes.js'
import { JobsSummary, Problems, Summary, WithCode } from './summary.js'
import { Tables } from './tables.js'
import { Trace } from './trace.js'
import { type ClusterPollState, useCluster } from './use-cluster.js'
import { assessHealth, isCutOff, nameOf } from './verdict.js'

const PARTS = [
  { hash: '#cluster', title: 'Cluster', isOfKeys: false },
  { hash: '#tables', title: 'Tables', isOfKeys: true },
  { hash: '#keys', title: 'Keys', isOfKeys: true },
  { hash: '#leases', title: 'Locks and leases', isOfKeys: true },
  { hash: '#links', title: 'Links', isOfKeys: false },
  { hash: '#trace', title: 'Trace', isOfKeys: true },
  { hash: '#incidents', title: 'Incidents', isOfKeys: false },
] as const
type Part = (typeof PARTS)[number]['hash']
/** The tabs that show the node's own copy of the data, which it serves even without a quorum. */
const OWN_DATA_PARTS: readonly Part[] = ['#tables', '#keys', '#leases']

export function Dashboard() {
  const seen = useCluster()
  const { part, address } = useAddress()
  const place = seen.cluster?.place
  // Hide the key-value tabs if the cluster runs a custom state machine, which has no keys.
  const hasKeys = seen.cluster?.hasKeys !== false
  return (
    <main>
      <header class="top">
        <h1>
          <img src={icon} alt="" width="26" height="26" /> Quorate
        </h1>
        {place !== undefined && <p class="muted mono place">{place}</p>}
        <nav aria-label="Sections" hidden={place !== undefined}>
          {PARTS.filter(({ isOfKeys }) => hasKeys || !isOfKeys).map(({ hash, title }) => (
            <a key={hash} href={hash} aria-current={hash === part ? 'page' : undefined}>
              {title}
            </a>
          ))}
          <a href="playground/">Playground</a>
        </nav>
        <ThemeButton />
      </header>
      <Body {...{ seen, part, address }} />
    </main>
  )
}

function Body({
  seen,
  part,
  address,
}: {
  seen: ClusterPollState
  part: Part
  address: URLSearchParams
}) {
  const { cluster, samples, problem, needsLogin } = seen
  if (needsLogin) return <Login />
  if (cluster === null)
    return <p role="status">{problem === '' ? 'Loading …' : <WithCode text={problem} />}</p>
  if (cluster.place !== undefined)
    return (
      <>
        {problem === '' ? (
          <JobsSummary tables={cluster.tables} />
        ) : (
          <div class="verdict bad" role="alert">
            <p>
              <strong>The command does not respond.</strong> The data below is stale. Start{' '}
              <code>quorate tables dashboard</code> again, and open its new address.
            </p>
          </div>
        )}
        <Tables {...{ cluster, address }} />
      </>
    )
  const verdict = assessHealth(cluster)
  return (
    <>
      {problem === '' ? (
        <Summary verdict={verdict} tables={cluster.tables} />
      ) : (
        <div class="verdict bad" role="alert">
          <p>
            <strong>This page's node does not respond.</strong> The data below is stale.
            <Others cluster={cluster} />
          </p>
        </div>
      )}
      <FaultBanner cluster={cluster} />
      {problem === '' && OWN_DATA_PARTS.includes(part) && isCutOff(cluster) && (
        <div class="verdict bad" role="alert">
          <p>
            <strong>
              This page's node, {nameOf(cluster, cluster.self)}, is cut off from the cluster.
            </strong>{' '}
            The data below may be stale.
            <Others cluster={cluster} />
          </p>
        </div>
      )}
      {part === '#cluster' && (
        <>
          <Problems problems={verdict.problems} />
          <Nodes cluster={cluster} />
          <Charts samples={samples} />
          <Evidence cluster={cluster} />
        </>
      )}
      {part === '#tables' && <Tables {...{ cluster, address }} />}
      {part === '#keys' && <Keys mayWrite={cluster.mayWrite} />}
      {part === '#leases' && <Leases />}
      {part === '#links' && <Links cluster={cluster} />}
      {part === '#trace' && <Trace cluster={cluster} />}
      {part === '#incidents' && <Incidents cluster={cluster} />}
    </>
  )
}

/** The dashboards of the other nodes. */
function Others({ cluster: { self, nodes } }: { cluster: ClusterAnswer }) {
  const others = nodes.filter(({ id, endpoint }) => id !== self && endpoint !== '')
  if (others.length === 0) return null
  return (
    <>
      {' Other nodes serve the same page:'}
      {others.flatMap(({ id, name, endpoint }) => [
        ' ',
        <a key={id} href={`${location.protocol}//${endpoint}/`}>
          {name}
        </a>,
      ])}
    </>
  )
}

/** Reads the open tab and its parameters from the URL, so that each view can be linked to. */
function useAddress(): { readonly part: Part; readonly address: URLSearchParams } {
  const [whole, setWhole] = useState(location.hash)
  useEffect(() => {
    const onChange = () => setWhole(location.hash)
    addEventListener('hashchange', onChange)
    return () => removeEventListener('hashchange', onChange)
  }, [])
  const [name = ''] = whole.split('?', 1)
  const part = PARTS.find(({ hash }) => hash === name)?.hash ?? PARTS[0].hash
  return { part, address: new URLSearchParams(whole.slice(name.length + 1)) }
}
