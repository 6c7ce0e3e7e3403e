/** Validates the value of each flag. serve-config.ts checks combinations of flags. */
import { parseGoDuration } from '../base/go-duration.js'
import { isNodeId } from '../consensus/ids.js'
import { isRecorderSize, RECORDER_BYTES_MAX, RECORDER_BYTES_MIN } from '../node/config.js'
import { CIPHER_SUITES, ciphersOf, TLS_VERSIONS } from '../rpc/tls/ciphers.js'
import { usageError } from './errors.js'
import { isEtcdFlag, judge, plainName } from './etcd-flags.js'
import { LEVELS, parseRotation } from './log/settings.js'
import { parseDuration } from './parse/duration.js'
import { suggest } from './parse/suggest.js'
import {
  type Parsed,
  parseAdvertised,
  parseInitialCluster,
  parseList,
  parseListenUrl,
} from './parse/urls.js'
import type { Written } from './serve-written.js'
import { readSwitch } from './switches.js'

/** Reads text, or what else YAML makes of a value. */
type Reader<T> = (given: unknown) => Parsed<T>

function refused(expected: string, given: unknown): { readonly problem: string } {
  return { problem: `expected ${expected}, got ${JSON.stringify(given) ?? String(given)}` }
}

/** A list with one number would otherwise read like the number. */
function plain(given: unknown): string {
  return typeof given === 'object' ? JSON.stringify(given) : String(given)
}

const text =
  (expected: string, isValid = (one: string) => one !== ''): Reader<string> =>
  (given) =>
    typeof given === 'string' && isValid(given) ? { value: given } : refused(expected, given)

const file = text('a file')

/** Several values with commas between them, or, as partly in etcd's configuration file, a list. */
const parsedBy =
  <T>(parse: (text: string) => Parsed<T>): Reader<T> =>
  (given) => {
    const joined = Array.isArray(given) ? given.map(String).join(',') : given
    return typeof joined === 'string' ? parse(joined) : refused('text', given)
  }

const listed = <T>(parse: (text: string) => Parsed<T>) => parsedBy((all) => parseList(all, parse))

const list = parsedBy((all) => ({
  value: all
    .split(',')
    .map((one) => one.trim())
    .filter((one) => one !== ''),
}))

const cipherSuites: Reader<string[]> = (given) => {
  const suites = list(given)
  if ('problem' in suites || ciphersOf(suites.value) !== null) return suites
  return refused(`names among ${CIPHER_SUITES.join(', ')}`, given)
}

const whole =
  (min: number, max: number, unit: string): Reader<number> =>
  (given) => {
    const number = Number(given)
    const digits = typeof given === 'number' || /^[0-9]+$/.test(plain(given))
    if (digits && Number.isInteger(number) && number >= min && number <= max)
      return { value: number }
    return refused(`a whole number of ${unit} from ${min} to ${max}`, given)
  }

const choice =
  <T extends string>(values: readonly T[]): Reader<T> =>
  (given) => {
    const value = values.find((one) => one === given)
    if (value !== undefined) return { value }
    const { problem } = refused(values.join(' or '), given)
    const near = suggest(String(given), values)
    return { problem: near === null ? problem : `${problem}; did you mean ${near}?` }
  }

const flag: Reader<boolean> = (given) => {
  const value = typeof given === 'object' ? null : readSwitch(given)
  return value === null ? refused('true or false', given) : { value }
}

/** As in etcd, 0 means the default and a negative number no quota. */
const quota: Reader<number> = (given) => {
  const value = Number(given)
  if (/^-?[0-9]+$/.test(plain(given)) && Number.isSafeInteger(value)) return { value }
  return refused('a number of bytes', given)
}

/** In etcd's configuration file a duration is a number of nanoseconds. */
function durationOf(given: unknown): string {
  return typeof given === 'number' ? `${given / 1e6}ms` : plain(given)
}

/** More frequent reports would only cause load. */
const PROGRESS_MS_MIN = 100
/** As in etcd, 0 means the default. */
const interval: Reader<number | null> = (given) => {
  const duration = durationOf(given)
  if (/^0[a-z]*$/.test(duration)) return { value: null }
  const ms = parseDuration(duration)
  if (ms !== null && ms >= PROGRESS_MS_MIN) return { value: ms }
  return refused(`a duration from ${PROGRESS_MS_MIN}ms to 24h, such as 5s`, duration)
}

const CHECK_MS_MIN = 1_000
/** As in etcd, 0 means never. */
const checkTime: Reader<number> = (given) => {
  const duration = durationOf(given)
  const ms = /^0[a-z]*$/.test(duration) ? 0 : parseDuration(duration)
  if (ms === 0 || (ms !== null && ms >= CHECK_MS_MIN)) return { value: ms }
  return refused('a time from 1s, such as 5m, or 0 for never', duration)
}

const recorderBytes: Reader<number> = (given) => {
  const parsed = whole(0, RECORDER_BYTES_MAX, 'bytes')(given)
  if ('value' in parsed && isRecorderSize(parsed.value)) return parsed
  return refused(
    `0, or a number of bytes from ${RECORDER_BYTES_MIN} to ${RECORDER_BYTES_MAX}`,
    given,
  )
}

/** In ms. As in etcd, 0 means the default. */
const slowAfter: Reader<number> = (given) => {
  const ms = typeof given === 'number' ? given / 1e6 : parseGoDuration(plain(given))
  return ms !== null && ms >= 0 ? { value: ms } : refused('a duration such as 300ms', given)
}

const retention: Reader<string> = (given) =>
  typeof given === 'object' ? refused('a time or a number', given) : { value: String(given) }

const tlsVersion = choice([...TLS_VERSIONS.keys()])

const READERS = {
  name: text('1 to 253 letters, digits, dots, underscores, dashes or single spaces', isNodeId),
  'data-dir': text('a folder'),
  'listen-client-urls': listed((text) => parseListenUrl(text, { portZero: true })),
  'listen-client-http-urls': listed((text) => parseListenUrl(text)),
  'listen-peer-urls': listed((text) => parseListenUrl(text)),
  'listen-metrics-urls': listed((text) => parseListenUrl(text)),
  'advertise-client-urls': listed(parseAdvertised),
  'initial-advertise-peer-urls': listed((text) => parseListenUrl(text)),
  'initial-cluster': parsedBy(parseInitialCluster),
  'initial-cluster-state': choice(['new', 'existing']),
  'initial-cluster-token': text(
    '1 to 255 characters',
    ({ length }) => length >= 1 && length <= 255,
  ),
  'first-start': choice(['all', 'majority']),
  'discovery-srv': text('a domain'),
  'discovery-srv-name': text('a name'),
  'discovery-token': text('a token'),
  'discovery-endpoints': list,
  'discovery-cacert': file,
  'discovery-cert': file,
  'discovery-key': file,
  'discovery-insecure-skip-tls-verify': flag,
  'discovery-user': text('a name'),
  'discovery-password': text('a password'),
  'join-token': text('a token'),
  'join-token-file': file,
  'force-new-cluster': flag,
  protocol: choice(['raft', 'pbft']),
  'cluster-file': file,
  'signing-key-file': file,
  'key-file': file,
  'client-signing-key-file': file,
  'cert-file': file,
  'trusted-ca-file': file,
  'client-cert-auth': flag,
  'client-cert-allowed-hostname': list,
  'client-cert-allowed-cn': list,
  'client-crl-file': file,
  'client-cert-file': file,
  'client-key-file': file,
  'peer-cert-file': file,
  'peer-key-file': file,
  'peer-trusted-ca-file': file,
  'peer-client-cert-auth': flag,
  'peer-client-cert-file': file,
  'peer-client-key-file': file,
  'peer-cert-allowed-hostname': list,
  'peer-cert-allowed-cn': list,
  'peer-crl-file': file,
  'peer-skip-client-san-verification': flag,
  'auto-tls': flag,
  'peer-auto-tls': flag,
  'self-signed-cert-validity': whole(1, 100, 'years'),
  'tls-min-version': tlsVersion,
  'tls-max-version': tlsVersion,
  'cipher-suites': cipherSuites,
  'cluster-secret-file': file,
  'peer-auth': choice(['required', 'optional']),
  'initial-root-password-file': file,
  'auth-token': text('simple or jwt,...'),
  'auth-token-ttl': whole(1, 10_000_000, 's'),
  'bcrypt-cost': whole(4, 31, 'rounds as a power of 2'),
  'election-timeout': whole(10, 50_000, 'ms'),
  'heartbeat-interval': whole(1, 10_000, 'ms'),
  'snapshot-count': whole(1, 100_000_000, 'entries'),
  'snapshot-catchup-entries': whole(0, 100_000_000, 'entries'),
  'quota-backend-bytes': quota,
  'max-client-connections': whole(1, 1_000_000, 'connections'),
  'max-concurrent-streams': whole(0, 2 ** 32 - 1, 'streams'),
  'auto-compaction-mode': choice(['periodic', 'revision']),
  'auto-compaction-retention': retention,
  'watch-progress-notify-interval': interval,
  'corrupt-check-time': checkTime,
  'recorder-bytes': recorderBytes,
  'log-format': choice(['quorate', 'json', 'console']),
  'log-level': (given: unknown) => choice(LEVELS)(plain(given).toLowerCase()),
  'log-outputs': list,
  'enable-log-rotation': flag,
  'log-rotation-config-json': parseRotation,
  'warning-apply-duration': slowAfter,
  'warning-unary-request-duration': slowAfter,
  'host-whitelist': list,
  cors: list,
  dashboard: choice(['off', 'read', 'write']),
  'enable-fault-injection': flag,
  insecure: flag,
}

export type Values = {
  [K in keyof typeof READERS]?: (typeof READERS)[K] extends Reader<infer T> ? T : never
}

/**
 * Throws CliError for the first invalid value. Returns warnings about flags of etcd that have no
 * effect.
 */
export function valuesOf(written: ReadonlyMap<string, Written>): {
  readonly values: Values
  readonly warnings: readonly string[]
} {
  const values: Record<string, unknown> = {}
  const warnings: string[] = []
  for (const [key, { value, from }] of written) {
    const name = plainName(key)
    if (name !== key && written.has(name)) continue
    if (isEtcdFlag(name)) {
      const warning = judge(name, { value, from })
      if (warning !== null) warnings.push(warning)
      continue
    }
    const read: Reader<unknown> = READERS[name as keyof typeof READERS]
    const parsed = read(value)
    if ('problem' in parsed) throw usageError(`${from}: ${parsed.problem}`)
    values[name] = parsed.value
  }
  return { values: values as Values, warnings }
}
