// Three nodes of etcd or Quorate with one kind of security, and the data that a row needs.
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { EXEC_ARGV, TUNABLES } from '../../dist/cli/dev/child.js'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { EtcdClient, op } from '../../dist/client/index.js'
import { APP, enableUsers, ROOT } from '../support/users.mjs'
import { keyOf, PREFIX, valueOfSize } from './loads.mjs'
import { profiled } from './profile.mjs'

/** Logins are not measured, and a busy machine must not cause an election. */
const FLAGS = ['--bcrypt-cost', '4', '--election-timeout', '5000']
const LEASE_SECONDS = 3_600
const TXN_PUTS_MAX = 100
const TXN_BYTES_MAX = 1_000_000

/** Starts the program `etcd` if it is given, and otherwise this build with the settings of `quorate dev`. */
export async function startCluster(security, { dir, etcd, isProfiled }) {
  const isSecure = security !== 'none'
  const name = etcd ? 'etcd' : 'Quorate'
  const flags = [...FLAGS]
  if (isSecure) flags.push('--client-cert-auth', '--peer-client-cert-auth')
  if (security === 'jwt') flags.push('--auth-token', jwtSetting(join(dir, name)))
  let program = { flags, env: TUNABLES, execArgv: EXEC_ARGV }
  if (isProfiled) program = profiled(program, dir)
  if (etcd)
    program = { program: etcd, flags: [...flags, '--logger', 'zap', '--log-level', 'error'] }
  const cluster = await LocalCluster.start({ ...program, ...(isSecure && { tls: true }) })
  if (isSecure) await enableUsers(cluster, PREFIX)
  const tls = cluster.tls ?? undefined
  const options = { endpoints: cluster.endpoints, tls, requestTimeoutMs: 60_000 }
  const admin = new EtcdClient({ ...options, ...(isSecure && { user: ROOT }) })
  const revision = async () => (await admin.range(PREFIX)).header.revision
  /** What a load needs to call this cluster. */
  const access = {
    isEtcd: Boolean(etcd),
    endpoints: await leaderFirst(admin, cluster.endpoints),
    tls,
    namelessTls: tls && withNamelessCertificate(tls),
    user: security === 'token' || security === 'jwt' ? APP : undefined,
    leases: [],
  }

  /** Removes the previous row's data, and writes this row's. */
  async function reset({ operation, callers, keys = 0, keysPerLease = 0, valueBytes = 16 }) {
    await Promise.all(access.leases.map((id) => admin.revoke(id)))
    await admin.put(PREFIX, '')
    await admin.delete(PREFIX, { prefix: true })
    await admin.compact(await revision(), { physical: true })
    const length = operation === 'renew' || operation === 'lock' ? callers : 0
    const grants = await Promise.all(Array.from({ length }, () => admin.grant(LEASE_SECONDS)))
    access.leases = grants.map(({ ID }) => ID)
    const value = valueOfSize(valueBytes)
    const puts = Array.from({ length: keys + callers * keysPerLease }, (_, i) =>
      op.put(keyOf(i), value, { lease: access.leases[i % callers] }),
    )
    const perTxn = Math.min(TXN_PUTS_MAX, Math.floor(TXN_BYTES_MAX / valueBytes))
    while (puts.length > 0)
      await admin
        .txn()
        .success(...puts.splice(0, perTxn))
        .commit()
  }

  async function close() {
    admin.close()
    await cluster.close()
  }

  return { name, pids: cluster.pids, access, revision, reset, close }
}

/** A lone connection uses the first endpoint, and a follower would cost more. */
async function leaderFirst(admin, endpoints) {
  const all = await Promise.all(admin.endpoints.map((endpoint) => admin.status(endpoint)))
  const leader = all.findIndex(({ leader, header }) => leader === header.memberId)
  return [...endpoints.slice(leader), ...endpoints.slice(0, leader)]
}

function jwtSetting(path) {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  writeFileSync(`${path}.key`, privateKey.export({ type: 'pkcs1', format: 'pem' }))
  writeFileSync(`${path}.pub`, publicKey.export({ type: 'spki', format: 'pem' }))
  return `jwt,priv-key=${path}.key,pub-key=${path}.pub,sign-method=RS256,ttl=2h`
}

/** With authentication enabled, etcd rejects a JSON request whose client certificate has a common name. */
function withNamelessCertificate(tls) {
  const certFile = join(dirname(tls.caFile), 'nameless.crt')
  execFileSync('openssl', [
    ...['req', '-new', '-x509', '-subj', '/O=bench', '-key', tls.keyFile, '-out', certFile],
    ...['-CA', tls.caFile, '-CAkey', join(dirname(tls.caFile), 'ca.key')],
    ...['-addext', 'basicConstraints=CA:FALSE', '-addext', 'extendedKeyUsage=clientAuth'],
  ])
  return { ...tls, certFile }
}
