/** Runs a command while all nodes record their steps. */

import { messageOf } from '../../base/error-code.js'
import { Channels } from '../../client/channels.js'
import type { Client } from '../../client/client.js'
import { endpointOf } from '../../client/endpoints.js'
import { Login } from '../../client/etcd/login.js'
import { STATUS } from '../../client/methods.js'
import { callerOf } from '../../client/pbft/call-signer.js'
import { asUser } from '../../client/user-channel.js'
import type { CommandTrace } from '../../diagnostics/trace/trace.js'
import { TraceCollector, type TraceTarget } from '../../server/trace-collector.js'
import {
  MemberNames,
  membersOf,
  reasonOf,
  type StatusResult,
  successfulStatuses,
} from '../cluster-view.js'
import { CliError, EXIT } from '../errors.js'
import { fetchMemberStatuses } from '../named-nodes.js'
import {
  type ClientFlags,
  dialOf,
  signingOptionsOf,
  withClient,
  withPassword,
  withSubmitter,
} from '../session.js'
import { ClientSteps } from './client-steps.js'

type CallsTo = (endpoint: string) => TraceTarget['call']

/** Sends a command and collects its trace. Throws CliError beforehand if the user may not trace. */
export async function runTraced<T>(
  given: ClientFlags,
  send: (client: Client, onResult: () => void) => Promise<T>,
): Promise<{ readonly outcome: PromiseSettledResult<T>; readonly trace: CommandTrace }> {
  const flags = await withPassword(given)
  const { user: name, password = '', dialTimeout: timeoutMs } = flags
  const dial = dialOf(flags)
  const login = name === undefined ? null : new Login({ name, password })
  const channels = new Channels((to) => (login ? asUser(dial(to), login) : dial(to)), timeoutMs)
  const caller = callerOf(channels, (await signingOptionsOf(flags)).pbft)
  const callsTo: CallsTo = (endpoint) => (method, request) =>
    caller.call(channels.to(endpointOf(endpoint)), method, request, { timeoutMs })
  try {
    const seen = await withClient(flags, (client) => fetchMemberStatuses(client, flags))
    const collector = new TraceCollector(targetsOf(seen, callsTo))
    await collector.start(flags.commandTimeout).catch((error: unknown) => {
      throw new CliError(EXIT.notPermitted, `--trace: ${messageOf(error)}`)
    })
    const steps = new ClientSteps()
    const watched = { dial: (endpoint: string) => steps.watch(dial(endpoint)) }
    const run = (client: Client) => send(client, () => steps.accepted())
    const [outcome] = await Promise.allSettled([withSubmitter(flags, run, watched)])
    const idOf = await idsAt(steps.endpoints, seen, callsTo)
    const trace = await collector.finish({
      requests: steps.requests,
      error: outcome.status === 'rejected' ? messageOf(outcome.reason) : null,
      opening: steps.stepsOf('opening', idOf),
      command: steps.stepsOf('command', idOf),
    })
    return { outcome, trace }
  } finally {
    channels.close()
  }
}

/** Returns the members to collect steps from, or the endpoints if none of them responds. */
function targetsOf(seen: readonly StatusResult[], callsTo: CallsTo): TraceTarget[] {
  const failing = (why: string) => () => Promise.reject(new Error(why))
  if (successfulStatuses(seen).length === 0)
    return seen.flatMap((one) =>
      'error' in one ? { id: one.endpoint, name: one.endpoint, call: failing(reasonOf(one)) } : [],
    )
  const names = new MemberNames(seen)
  return membersOf(seen).map((id) => {
    const node = successfulStatuses(seen).find(({ status }) => status.name === id)
    const call = node === undefined ? failing('it does not answer') : callsTo(node.endpoint)
    return { id, name: names.of(id), call }
  })
}

/** Maps endpoints to node ids, including addresses that the client was redirected to. */
async function idsAt(
  endpoints: readonly string[],
  seen: readonly StatusResult[],
  callsTo: CallsTo,
): Promise<(endpoint: string) => string> {
  const ids = new Map<string, string | undefined>()
  for (const one of seen)
    ids.set(endpointOf(one.endpoint), 'status' in one ? one.status.name : undefined)
  const others = endpoints.filter((endpoint) => !ids.has(endpoint))
  await Promise.allSettled(
    others.map(async (to) => ids.set(to, (await callsTo(to)(STATUS, {})).name)),
  )
  return (endpoint) => ids.get(endpoint) ?? endpoint
}
