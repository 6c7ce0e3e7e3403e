/**
 * Finds the initial members through a discovery service, as in etcd 3.6: another cluster, in which
 * each node registers a key. The first nodes to register, up to the size set by the operator,
 * become the members.
 */
import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Log } from '../../../base/log.js'
import { ClientError } from '../../../client/errors.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { usageError } from '../../errors.js'
import type { Values } from '../values.js'
import type { DiscoveredMembers } from './discover.js'

const PAUSE_MS = 500
/** Errors after which the service is asked again. */
const PASSING: readonly string[] = ['NoLeader', 'Unavailable', 'Overloaded', 'Indeterminate']

/** Returns the discovery service's token and endpoints. Throws CliError if either is missing. */
export function serviceOf(values: Values): { token: string; endpoints: readonly string[] } {
  const { 'discovery-token': token, 'discovery-endpoints': endpoints } = values
  if (token === undefined || endpoints === undefined)
    throw usageError('both --discovery-token and --discovery-endpoints must be set')
  return { token, endpoints }
}

/** Registers this node (`own`), and waits until all members have registered. Throws CliError. */
export async function discoverByService(
  values: Values,
  own: DiscoveredMembers,
  log: Log,
): Promise<DiscoveredMembers> {
  const { token, endpoints } = serviceOf(values)
  const client = clientOf(values, endpoints)
  let logged = ''
  try {
    for (;;) {
      const found = await look(client, `/_etcd/registry/${token}`, own).catch((error: unknown) => {
        if (!(error instanceof ClientError)) throw error
        if (PASSING.includes(error.kind)) return error.message
        throw usageError(`--discovery-endpoints: ${error.message}`)
      })
      if (typeof found !== 'string') return found
      if (found !== logged) log.info({ why: found }, 'waiting for peers from discovery service')
      logged = found
      await sleep(PAUSE_MS)
    }
  } finally {
    client.close()
  }
}

/** Returns the members, or why they are not known yet. */
async function look(
  client: EtcdClient,
  prefix: string,
  own: DiscoveredMembers,
): Promise<DiscoveredMembers | string> {
  const sizeKey = `${prefix}/_config/size`
  const written = await client.get(sizeKey)
  const size = written === null ? 0 : Number(Buffer.from(written.value).toString())
  if (!Number.isInteger(size) || size < 1)
    throw usageError(`--discovery-token: expected the number of members in the key ${sizeKey}`)
  const { kvs } = await client.range(`${prefix}/members/`, { prefix: true })
  const members = [...kvs]
    .sort((a, b) => a.createRevision - b.createRevision)
    .slice(0, size)
    .map(({ value }) => Buffer.from(value).toString().trim())
  const isListed = members.includes(own.cluster)
  if (isListed && members.length === size) return { name: own.name, cluster: members.join() }
  if (isListed) return `${members.length} of ${size} members have registered`
  if (members.length === size)
    throw usageError(`--discovery-token: cluster is full: its members are ${members.join()}`)
  if (members.some((one) => one.startsWith(`${own.name}=`)))
    throw usageError(
      `--name: ${own.name} has registered with other URLs; each member needs its own name`,
    )
  const id = createHash('sha256').update(own.cluster).digest('hex').slice(0, 16)
  await client.put(`${prefix}/members/${id}`, own.cluster)
  return await look(client, prefix, own)
}

/** Returns a client of the discovery service. Throws ClientError. */
function clientOf(values: Values, endpoints: readonly string[]): EtcdClient {
  const { 'discovery-user': name, 'discovery-password': password = '' } = values
  const {
    'discovery-cacert': caFile,
    'discovery-crl-file': crlFile,
    'discovery-cert': certFile,
    'discovery-key': keyFile,
  } = values
  const tls = {
    ...(caFile === undefined ? {} : { caFile }),
    ...(crlFile === undefined ? {} : { crlFile }),
    ...(certFile === undefined ? {} : { certFile }),
    ...(keyFile === undefined ? {} : { keyFile }),
    ...(values['discovery-insecure-skip-tls-verify'] === true ? { insecureSkipVerify: true } : {}),
  }
  return new EtcdClient({
    endpoints,
    ...(Object.keys(tls).length === 0 ? {} : { tls }),
    ...(name === undefined ? {} : { user: { name, password } }),
  })
}
