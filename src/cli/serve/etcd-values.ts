/**
 * Handles flag values that etcd accepts and `quorate serve` rejects. `bin/etcd` substitutes the
 * nearest supported value, and warns. Other invalid values are left alone, so that they are
 * reported.
 */
import { isIP } from 'node:net'
import { durationMs } from '../../base/duration.js'
import { addressesOf, hostPort, isSameAddress, isWildcard } from '../../node/host/addresses.js'
import { RETENTION_MS_MAX } from '../parse/duration.js'
import { durationOf, list } from '../parse/values.js'
import { readSwitch } from '../switches.js'
import { JWT_OPTIONS } from './auth-token.js'
import { currentFlagName } from './etcd-flags.js'
import { SETTINGS } from './settings.js'
import type { Source } from './written.js'

/** Returns the nearest supported value of a flag, null for the default, or undefined to keep it. */
type Nearest = (given: unknown, written: Source) => string | null | undefined

/** Reads integers as Go and YAML 1.1 write them, such as `0x1000` and `10_000`. */
function integerOf(given: unknown): number | null {
  const number = typeof given === 'object' ? null : Number(String(given).replaceAll('_', ''))
  return Number.isInteger(number) ? number : null
}

const integer =
  (nearest: (given: number) => number | null = (given) => given): Nearest =>
  (given) => {
    const number = integerOf(given)
    return number === null || number < 0 ? undefined : (nearest(number)?.toString() ?? null)
  }

const upTo = (max: number) => integer((given) => (given === 0 ? null : Math.min(given, max)))

const duration =
  (min: string, max: string): Nearest =>
  (given) => {
    const text = durationOf(given)
    const ms = durationMs(text.replace(/^-/, ''))
    if (ms === null || ms === 0) return undefined
    if (text.startsWith('-')) return null
    if (ms < (durationMs(min) ?? 0)) return min
    return ms > (durationMs(max) ?? 0) ? max : undefined
  }

const keeping =
  (isKept: (one: string, i: number, all: string[]) => boolean): Nearest =>
  (given) => {
    const parsed = list(given)
    const all = 'value' in parsed ? parsed.value : []
    const kept = all.filter(isKept)
    return kept.length === all.length || kept.length === 0 ? undefined : kept.join()
  }

const once = keeping((url, i, all) => all.indexOf(url) === i)

/**
 * Ignores an advertised peer URL that may be an alias of this node's URL in `--initial-cluster`.
 * The peers use the latter anyway.
 */
const advertisedToPeers: Nearest = (given, written) => {
  const urls = SETTINGS['initial-advertise-peer-urls'].read(given)
  const members = SETTINGS['initial-cluster'].read(written.get('initial-cluster')?.value)
  if ('problem' in urls || 'problem' in members) return once(given, written)
  const name = written.get('name')?.value ?? SETTINGS.name.default
  const own = members.value.filter((one) => one.name === name).flatMap(addressesOf)
  const listed = members.value.flatMap(addressesOf)
  const other = urls.value.find((url) => !listed.some((one) => isSameAddress(one, url)))
  if (other === undefined || 'path' in other) return once(given, written)
  const mayBeSame = own.some(
    (one) => 'host' in one && one.port === other.port && !(isIP(one.host) && isIP(other.host)),
  )
  return mayBeSame ? null : undefined
}

/**
 * Ignores a certificate or key flag without its counterpart. PBFT is exempt, because there a key
 * without a certificate is the replica's signing key.
 */
const onlyWith =
  (other: string): Nearest =>
  (_, written) =>
    written.has(other) || written.get('protocol')?.value === 'pbft' ? undefined : null

/** Keeps all history for a retention above the limit, as a shorter one would delete too much. */
const retention: Nearest = (given, written) => {
  const [count, ms] = [integerOf(given), durationMs(String(given))]
  if (written.get('auto-compaction-mode')?.value !== 'revision')
    return (ms ?? (count ?? 0) * 3_600_000) > RETENTION_MS_MAX ? '0' : undefined
  // In revision mode, etcd reads a duration's nanoseconds as the number of revisions.
  const revisions = ms === null ? count : Math.round(ms * 1e6)
  return revisions === null ? undefined : String(Math.min(revisions, Number.MAX_SAFE_INTEGER))
}

const NEAREST: Readonly<Record<string, Nearest>> = {
  'listen-client-urls': once,
  'listen-client-http-urls': once,
  'listen-peer-urls': once,
  'listen-metrics-urls': once,
  'advertise-client-urls': once,
  'initial-advertise-peer-urls': advertisedToPeers,
  'initial-cluster': once,
  'election-timeout': integer(),
  'heartbeat-interval': integer(),
  'max-concurrent-streams': integer(),
  'snapshot-count': upTo(100_000_000),
  'snapshot-catchup-entries': integer((given) => Math.min(given, 100_000_000)),
  'quota-backend-bytes': integer((given) => Math.min(given, Number.MAX_SAFE_INTEGER)),
  'auth-token-ttl': upTo(10_000_000),
  'self-signed-cert-validity': upTo(100),
  'bcrypt-cost': integer((given) => (given >= 4 && given <= 31 ? given : null)),
  'auto-compaction-retention': retention,
  'corrupt-check-time': duration('1s', '24h'),
  'watch-progress-notify-interval': duration('100ms', '24h'),
  'warning-apply-duration': duration('0s', '24h'),
  'warning-unary-request-duration': duration('0s', '24h'),
  'auth-token': keeping(
    (one, i, [kind]) => i === 0 || (kind === 'jwt' && JWT_OPTIONS.includes(one.replace(/=.*/, ''))),
  ),
  // Drop the RC4 and 3DES suites, which Node's OpenSSL does not have.
  'cipher-suites': keeping((suite) => !/_WITH_(RC4_128|3DES_EDE_CBC)_SHA$/.test(suite)),
  'cert-file': onlyWith('key-file'),
  'key-file': onlyWith('cert-file'),
  'peer-cert-file': onlyWith('peer-key-file'),
  'log-rotation-config-json': (given, written) =>
    readSwitch(written.get('enable-log-rotation')?.value) === true ||
    'value' in SETTINGS['log-rotation-config-json'].read(given)
      ? undefined
      : null,
  // A generated config file has this group with default timeouts. Ignore it without a token.
  'discovery-config': (given) => (/"token":"[^"]/i.test(JSON.stringify(given)) ? undefined : null),
}

/** Replaces unsupported flag values by the nearest supported ones, with a warning for each. */
export function withNearestValues(given: Source, warnings: string[]): Source {
  const written = new Map(given)
  for (const [name, { value, from }] of given) {
    const nearest = NEAREST[currentFlagName(name)]?.(value, given)
    if (nearest === undefined || nearest === String(value)) continue
    if (nearest === null) written.delete(name)
    else written.set(name, { value: nearest, from })
    const shown = typeof value === 'object' ? 'its value' : value
    warnings.push(`${from}: ${shown} ${nearest === null ? 'is ignored' : `is read as ${nearest}`}`)
  }
  const value = written.has('advertise-client-urls') ? null : urlForWildcard(written)
  if (value === null) return written
  warnings.push(`advertise-client-urls is not set: this node announces ${value}`)
  return written.set('advertise-client-urls', { value, from: '--advertise-client-urls' })
}

/**
 * Returns a client URL on the peer host for a node that listens on 0.0.0.0, or else null. etcd's
 * config file allows that without an advertised client URL.
 */
function urlForWildcard(written: Source): string | null {
  const first = (name: 'listen-client-urls' | 'initial-advertise-peer-urls') => {
    const parsed = SETTINGS[name].read(written.get(name)?.value)
    const [address] = 'value' in parsed ? parsed.value : []
    return address !== undefined && 'host' in address ? address : null
  }
  const listened = first('listen-client-urls')
  if (listened === null || !isWildcard(listened.host)) return null
  const host = first('initial-advertise-peer-urls')?.host ?? 'localhost'
  return `${listened.secure === true ? 'https' : 'http'}://${hostPort({ ...listened, host })}`
}
