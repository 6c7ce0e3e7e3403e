import { join } from 'node:path'
import type { Log } from '../../../base/log.js'
import { belongsToMember, readContents } from '../../../node/directory/directory-contents.js'
import { MEMBERS_FILE } from '../../../node/directory/files.js'
import { urlOf } from '../../../node/directory/known.js'
import {
  pathExists,
  readIfExists,
  replaceFile,
  withDiskErrors,
} from '../../../node/host/small-file.js'
import { usageError } from '../../errors.js'
import { dataDirOf, settingOf, type Values } from '../values.js'
import type { RawSetting } from '../written.js'
import { discoverInDns } from './dns-records.js'
import { discoverByService, serviceOf } from './service.js'

/** The file that stores the discovery result in two lines: this node's name, and the members. */
const FILE = 'discovered'

export interface DiscoveredMembers {
  readonly name: string
  /** The initial members, in the format of `--initial-cluster`. */
  readonly cluster: string
}

export interface DiscoveryResult {
  /** The settings, including the discovered name and members. */
  readonly written: ReadonlyMap<string, RawSetting>
  /** Saves the discovery result. Call it once the node has its data directory. Throws NodeError. */
  keep(): Promise<void>
}

/**
 * Finds the initial members in DNS or through a discovery service. The service is contacted only if
 * `registers` is true. Throws CliError.
 */
export async function discover(
  given: ReadonlyMap<string, RawSetting>,
  values: Values,
  log: Log,
  { registers = true } = {},
): Promise<DiscoveryResult> {
  const ways = ['initial-cluster', 'discovery-srv', 'discovery-token'].flatMap(
    (flag) => given.get(flag)?.from ?? [],
  )
  if (ways.length > 1) throw usageError(`${ways.join(' and ')}: expected only one of them`)
  const name = settingOf(values, 'name')
  const dataDir = dataDirOf(values)
  const file = join(dataDir, FILE)
  const contents = readContents(dataDir)
  const hasStarted = contents.type !== 'Empty'
  const keptAlready = () => Promise.resolve()
  const withFound = ({ name, cluster }: DiscoveredMembers, from: string) =>
    // Drop the advertised peer URL: DNS may list this node by host name, and the flag by address.
    new Map([...given].filter(([flag]) => flag !== 'initial-advertise-peer-urls'))
      .set('name', { value: name, from })
      .set('initial-cluster', { value: cluster, from })
      .set('data-dir', { value: dataDir, from: '--data-dir' })
  // Query DNS again after a failed first start, since the records may have been corrected.
  const isSettled =
    values['discovery-srv'] === undefined || belongsToMember(contents) || contents.hasVoted
  const kept = hasStarted && isSettled ? readIfExists(file) : null
  if (kept !== null) {
    const [name = '', cluster = ''] = kept.split('\n')
    return { written: withFound({ name, cluster }, file), keep: keptAlready }
  }
  if (hasStarted && pathExists(join(dataDir, MEMBERS_FILE)))
    return { written: given, keep: keptAlready }
  const own = values['initial-advertise-peer-urls']
  if (own === undefined) throw usageError('--initial-advertise-peer-urls: required for discovery')
  if (values['discovery-srv'] === undefined && !registers) {
    serviceOf(values)
    log.warn({}, 'the discovery service was not asked, as that would register this node')
    return { written: given, keep: keptAlready }
  }
  const found =
    values['discovery-srv'] === undefined
      ? await discoverByService(
          values,
          { name, cluster: own.map((one) => `${name}=${urlOf(one)}`).join() },
          log,
        )
      : await discoverInDns(values, own)
  log.info({ members: found.cluster }, 'discovered the initial members')
  if (found.name !== name)
    log.warn(
      {},
      `this member is called ${found.name}, not ${name}: names come from the DNS records`,
    )
  return {
    written: withFound(found, ways[0] ?? 'discovery'),
    keep: () => withDiskErrors(file, () => replaceFile(file, `${found.name}\n${found.cluster}\n`)),
  }
}
