import { EtcdClient, prefixEnd } from '../../dist/client/index.js'

const READWRITE = 2
export const ROOT = { name: 'root', password: 'secret' }
export const APP = { name: 'app', password: 'secret' }
/** The common name of a LocalCluster's client certificate. */
const CERTIFICATE_USER = { name: 'client', password: null }

/** Enables authentication in a LocalCluster with TLS. APP and the certificate's user may access only `prefix`. */
export async function enableUsers({ endpoints, tls }, prefix) {
  const admin = new EtcdClient({ endpoints, tls, requestTimeoutMs: 30_000 })
  for (const role of ['root', 'app']) await admin.roleAdd(role)
  const key = Buffer.from(prefix)
  await admin.roleGrantPermission('app', { permType: READWRITE, key, rangeEnd: prefixEnd(key) })
  for (const user of [ROOT, APP, CERTIFICATE_USER]) {
    await admin.userAdd(user.name, user.password)
    await admin.userGrantRole(user.name, user === ROOT ? 'root' : 'app')
  }
  await admin.authEnable()
  admin.close()
}
