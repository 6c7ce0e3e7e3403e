/** The dashboard's root component: the tabs, with the cluster's health above each of them. */
import type { ComponentChildren } from 'preact'
import { useCallback, useEffect, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import icon from '../shared/icon.svg'
import { ThemeButton } from '../shared/theme.js'
import { mayLeave } from './actions.js'
import { isLoggedIn, logOut, NO_RESPONSE } from './api.js'
import { Charts } from './charts.js'
import { Evidence } from './evidence.js'
import { FaultBanner } from './fault-banner.js'
import { Incidents } from './incidents.js'
import { Keys } from './keys.js'
import { Leases } from './leases.js'
import { Links } from './links.js'
import { Login, LoginDialog } from './login.js'
import { Nodes } from './nodes.js'
import { JobsSummary, Problems, Summary, WithCode } from './summary.js'
import { escapeSingleLine } from './table-parts.js'
import { Tables } from './tables.js'
import { Trace } from './trace.js'
import { type ClusterPollState, useCluster } from './use-cluster.js'
import { StaleReports } from './use-polled.js'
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
  // A logout mounts the page again, which drops all data that the user was allowed to see.
  const [logouts, setLogouts] = useState(0)
  const onLogOut = () => {
    if (!mayLeave()) return
    logOut()
    setLogouts(logouts + 1)
  }
  return <Page key={logouts} onLogOut={onLogOut} />
}

function Page({ onLogOut }: { onLogOut: () => void }) {
  const seen = useCluster()
  const { part, address } = useAddress()
  const place = seen.cluster?.place
  const user = seen.isUserUnknown ? '' : (seen.cluster?.user ?? '')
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
        {user !== '' && <span class="muted user">{escapeSingleLine(user)}</span>}
        {user !== '' && isLoggedIn() && (
          <button type="button" onClick={onLogOut}>
            Log out
          </button>
        )}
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
  const { reports, report } = useStaleReports()
  if (needsLogin && cluster === null) return <Login />
  if (cluster === null)
    return <p role="status">{problem === '' ? 'Loading …' : <WithCode text={problem} />}</p>
  const isOfNode = cluster.place === undefined
  const tab = isOfNode ? part : '#tables'
  const staleness = needsLogin ? null : stalenessOf(cluster, problem, reports, tab)
  // The health is unknown if the page cannot refresh it.
  const verdict = isOfNode && problem === '' ? assessHealth(cluster) : null
  return (
    <StaleReports.Provider value={report}>
      {verdict !== null && <Summary verdict={verdict} tables={cluster.tables} />}
      {staleness !== null && (
        <div class="verdict bad staleness" role="alert">
          <p>{staleness}</p>
        </div>
      )}
      {cluster.application === 'stopped' && staleness === null && (
        <div class="verdict warn" role="status">
          <p>
            <strong>The application has stopped.</strong> You can view and edit its data, but no job
            runs until it starts again.
          </p>
        </div>
      )}
      {!isOfNode && problem === '' && <JobsSummary tables={cluster.tables} />}
      <FaultBanner cluster={cluster} />
      {needsLogin && <LoginDialog />}
      {/* An edit survives an expired login, but the key drops it if another user logs in. */}
      <div
        key={cluster.user}
        hidden={seen.isUserUnknown}
        class={staleness === null ? 'tab' : 'tab outdated'}
      >
        {tab === '#cluster' && (
          <>
            <Problems problems={verdict?.problems ?? []} />
            <Nodes cluster={cluster} />
            <Charts samples={samples} />
            <Evidence cluster={cluster} />
          </>
        )}
        {tab === '#tables' && <Tables {...{ cluster, address }} />}
        {tab === '#keys' && <Keys mayWrite={cluster.mayWrite} />}
        {tab === '#leases' && <Leases />}
        {tab === '#links' && <Links cluster={cluster} />}
        {tab === '#trace' && <Trace cluster={cluster} />}
        {tab === '#incidents' && <Incidents cluster={cluster} />}
      </div>
    </StaleReports.Provider>
  )
}

/** Collects the reasons why views cannot refresh. */
function useStaleReports() {
  const [reports, setReports] = useState<readonly { readonly problem: string }[]>([])
  const report = useCallback((problem: string) => {
    const added = { problem }
    setReports((all) => [...all, added])
    return () => setReports((all) => all.filter((one) => one !== added))
  }, [])
  return { reports, report }
}

/** Explains why the tab's data is stale, or returns null. `problem` is that of the cluster's poll. */
function stalenessOf(
  cluster: ClusterAnswer,
  problem: string,
  reports: readonly { readonly problem: string }[],
  tab: Part,
): ComponentChildren {
  const line = (title: string, advice: ComponentChildren, verb = 'is') => (
    <>
      <strong>{title}</strong> The data below {verb} stale.{advice}
    </>
  )
  const others = <Others cluster={cluster} />
  if (problem === NO_RESPONSE && cluster.place !== undefined) {
    const advice =
      ' If it has exited, run `quorate tables dashboard` again, and open its new address.'
    return line('The command does not respond.', <WithCode text={advice} />)
  }
  if (problem === NO_RESPONSE) return line("This page's node does not respond.", others)
  if (problem === '' && cluster.application === 'unresponsive')
    return line(
      'The application or its store does not respond.',
      ' The application may be frozen or restarting, or its cluster may lack a quorum.',
    )
  const cause = problem || reports[0]?.problem
  if (cause !== undefined)
    return line('This page cannot refresh.', [
      <WithCode key="cause" text={` Cause: ${escapeSingleLine(cause)}.`} />,
      others,
    ])
  if (!OWN_DATA_PARTS.includes(tab) || !isCutOff(cluster)) return null
  const name = nameOf(cluster, cluster.self)
  return line(`This page's node, ${name}, is cut off from the cluster.`, others, 'may be')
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
    // The browser has already changed the URL, so restore it if the user keeps an edit.
    const onChange = ({ oldURL }: HashChangeEvent) =>
      mayLeave() ? setWhole(location.hash) : history.pushState(null, '', oldURL)
    addEventListener('hashchange', onChange)
    return () => removeEventListener('hashchange', onChange)
  }, [])
  const [name = ''] = whole.split('?', 1)
  const part = PARTS.find(({ hash }) => hash === name)?.hash ?? PARTS[0].hash
  return { part, address: new URLSearchParams(whole.slice(name.length + 1)) }
}
