/** Implements `node.members`: resolves names and addresses, and translates errors. */

import { EMPTY, fromHex } from '../../base/bytes.js'
import { withKind } from '../../base/error-kind.js'
import { formatEndpoint, parseEndpoint } from '../../client/endpoints.js'
import { scaleRequest } from '../../client/methods.js'
import { isNodeId } from '../../consensus/ids.js'
import { NO_ENDPOINT, URL_BYTES_MAX } from '../../consensus/key-change.js'
import { isInvited } from '../../consensus/member-change.js'
import { dataRefused } from '../../replica/errors.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type KnownMember, urlOf } from '../directory/known.js'
import { etcdMembers } from '../members/etcd-ids.js'
import { LocalMemberChange } from '../members/local-changes.js'
import type { Node } from '../node.js'
import type { SignedChanges } from '../protocols/signed-changes.js'
import { untilCurrent } from '../requests/health.js'
import { requireTimeout, unavailableKind } from './commands.js'
import {
  type ChangeOptions,
  type Invitation,
  type Member,
  MemberError,
  type Members,
  type ReplicaChange,
} from './members-api.js'

const TIMEOUT_MS = 30_000
const KEY_BYTES = 32
const REFUSALS: readonly Code[] = [
  ...[Code.INVALID_ARGUMENT, Code.NOT_FOUND, Code.ALREADY_EXISTS],
  ...[Code.FAILED_PRECONDITION, Code.PERMISSION_DENIED],
]

/** Implements `node.members`. `requireOpen` throws once the node is closed. */
export function membersOf(node: Node, requireOpen: () => void): Members {
  const byLeader = async <T>(
    given: ChangeOptions,
    act: (change: LocalMemberChange) => Promise<T>,
  ) => {
    requireOpen()
    const calls = node.members.calls()
    if (calls === null)
      throw refused('over PBFT the replicas sign each change: use propose, sign and commit')
    return await onceCurrent(node, given, (leftMs) =>
      act(new LocalMemberChange(node, calls, leftMs)),
    )
  }
  const bySigners = async (
    given: ChangeOptions,
    act: (changes: SignedChanges, leftMs: number) => string | Promise<string>,
  ) => {
    requireOpen()
    const changes = node.members.signedChanges()
    if (changes === null) throw refused('over Raft nothing is signed: use add, replace or remove')
    return await onceCurrent(node, given, (leftMs) => act(changes, leftMs))
  }
  return {
    list: () => node.members.list.map((member) => shown(node, member)),
    add: (name, address, given = {}) =>
      byLeader(given, async (change) => {
        const url = peerUrl(node, address)
        const joinToken = await change.add(newName(name), url, given.learner === true)
        return { ...placeOf(node, name, url), joinToken }
      }),
    replace: (member, given = {}) =>
      byLeader(given, async (change) => {
        const old = find(node, member)
        const url = peerUrl(node, given.address ?? shown(node, old).address)
        const joinToken = await change.replace(old, url)
        return { ...placeOf(node, old.name, url), joinToken }
      }),
    remove: (member, given = {}) => byLeader(given, (change) => change.remove(find(node, member))),
    scale: (wanted, given = {}) => byLeader(given, (change) => change.scale(scaleRequest(wanted))),
    promote: (member, given = {}) =>
      byLeader(given, (change) => change.promote(find(node, member))),
    update: (member, address, given = {}) =>
      byLeader(given, (change) => change.update(find(node, member), peerUrl(node, address))),
    propose: (change, given = {}) =>
      bySigners(given, (changes) => changes.propose(wantedBy(node, change))),
    sign: (text, given = {}) => bySigners(given, (changes) => changes.sign(text)),
    commit: (text, given = {}) =>
      bySigners(given, (changes, leftMs) => changes.commit(text, leftMs)),
  }
}

/** Calls the listener if the node stops because it is no longer a member. */
export async function whenRemoved(
  { life, dataDir }: Node,
  listener: (reason: Error) => void,
): Promise<void> {
  const hasFailed = await life.closed.then(
    () => false,
    () => true,
  )
  const { refused: why } = dataDir.identity
  if (!hasFailed && why !== undefined) listener(dataRefused(why))
}

/** Runs `act` once this node's member list is up to date. */
async function onceCurrent<T>(
  node: Node,
  { timeoutMs = TIMEOUT_MS }: ChangeOptions,
  act: (leftMs: number) => T | Promise<T>,
): Promise<T> {
  requireTimeout(timeoutMs)
  const until = performance.now() + timeoutMs
  const why = await untilCurrent(node, timeoutMs)
  if (why !== null) throw new MemberError('Refused', why, unavailableKind(node))
  try {
    return await act(until - performance.now())
  } catch (error) {
    if (!(error instanceof RpcError)) throw error
    const outcome = REFUSALS.includes(error.code) ? 'Refused' : 'Indeterminate'
    throw new MemberError(outcome, error.message.replace(/^(etcdserver|quorate): /, ''))
  }
}

function shown({ config, members, replica }: Node, member: KnownMember): Member {
  const { id, name, peerUrls, hasJoined, isLearner } = member
  const lacksVote = replica.core?.configuration.learners.includes(id) === true
  const started = isLearner ? 'learner' : lacksVote ? 'joining' : 'voter'
  return {
    id: BigInt(etcdMembers(config).memberOf(id)).toString(16),
    name: isInvited(replica.core?.configuration, id) ? '' : name,
    address: withoutScheme(peerUrls[0] ?? ''),
    clientEndpoint: members.clientEndpointOf(id) || null,
    state: hasJoined ? started : 'unstarted',
    connected: members.isConnected(id),
  }
}

function find(node: Node, text: string): KnownMember {
  const { list } = node.members
  const matching = list.filter((member) => {
    const { id, name, address } = shown(node, member)
    return text !== '' && [id, name, address].includes(text)
  })
  // Fall back to the name that an unstarted member was added under, which `list` does not show.
  const [found, other] =
    matching.length > 0 ? matching : list.filter(({ name }) => name === text && text !== '')
  if (found === undefined) throw refused(`${text} is not a member`)
  if (other !== undefined) throw refused(`several members match ${text}: name one by its id`)
  return found
}

/**
 * Builds a new member's `createNode` options. The member that it replaces has the same name and may
 * be the leader, so that one is listed under its id.
 */
function placeOf(node: Node, name: string, url: string): Omit<Invitation, 'joinToken'> {
  const listenPeer = withoutScheme(url)
  const others = node.members.list
    .map((member) => shown(node, member))
    .filter(({ state, address }) => state !== 'unstarted' && address !== listenPeer)
    .map((one) => [one.name === name ? one.id : one.name, one.address])
  return { name, listenPeer, peers: { ...Object.fromEntries(others), [name]: listenPeer } }
}

function wantedBy(node: Node, change: ReplicaChange): Parameters<SignedChanges['propose']>[0] {
  if ('remove' in change) return { replica: change.remove, publicKey: EMPTY }
  const publicKey = fromHex(String(change.publicKey))
  if (publicKey?.length !== KEY_BYTES)
    throw withKind(
      'Invalid',
      new TypeError('publicKey: expected the 64 hex digits that `quorate keygen` prints'),
    )
  if ('replace' in change) return { replica: change.replace, publicKey }
  const { add, address, clientEndpoint } = change
  const endpoint =
    clientEndpoint === undefined ? NO_ENDPOINT : formatEndpoint(parsed(node, clientEndpoint))
  const addresses = { peerUrls: [peerUrl(node, address)], endpoint }
  return { replica: newName(add), publicKey, addresses }
}

function newName(name: string): string {
  if (typeof name === 'string' && isNodeId(name)) return name
  throw withKind('Invalid', new TypeError(`${JSON.stringify(name)} is not a valid node name`))
}

function peerUrl(node: Node, address: string): string {
  return urlOf(parsed(node, address))
}

/** Parses an address. Without a scheme, it uses TLS if this member's address does. */
function parsed({ name, members }: Node, address: string) {
  const own = members.list.find(({ id }) => id === name)?.peerUrls[0]
  const endpoint = parseEndpoint(String(address), own?.startsWith('https:'))
  if (endpoint !== null && urlOf(endpoint).length <= URL_BYTES_MAX) return endpoint
  throw withKind('Invalid', new TypeError(`expected host:port, got ${JSON.stringify(address)}`))
}

function withoutScheme(url: string): string {
  return url.replace(/^https?:\/\//, '')
}

function refused(why: string): MemberError {
  return new MemberError('Refused', why)
}
