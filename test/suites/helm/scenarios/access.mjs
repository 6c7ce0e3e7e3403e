// How clients reach the cluster.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { answerTo } from '../../kubernetes/http.mjs'
import { Cluster } from '../cluster.mjs'

const PASSWORD = 'with: $(odd) signs'

function namesOf(host, { name }) {
  return [host, `${host}.${name}`, `${host}.${name}.svc`, `${host}.${name}.svc.cluster.local`]
}

/** From inside a pod, so that its resolver has to find the short names. */
export async function checkServiceNames(namespace, service) {
  const script = `
    for (const host of process.argv.slice(1))
      for (const [path, body] of [["/health"], ["/metrics"], ["/v3/kv/range", JSON.stringify({ key: "YQ==" })]]) {
        const answer = await fetch("http://" + host + ":2379" + path, { method: body && "POST", body })
        assert.equal(answer.status, 200, host + path + ": " + await answer.text())
      }`
  const hosts = [service, `${service}-peers`, `${service}-1.${service}-peers`].flatMap((host) =>
    namesOf(host, namespace),
  )
  const node = `node --input-type=module --eval 'import assert from "node:assert"; ${script}'`
  await namespace.sh(`kubectl exec ${service}-0 -- ${node} ${hosts.join(' ')}`)
  const request = { host: `${service}.${namespace.name}`, port: 2379, path: '/health' }
  const { status } = await answerTo({ ...request, headers: { host: 'other.example' } })
  assert.equal(status, 403, 'the guard against DNS rebinding is off')
}

/** Under the name `etcd`, the variables of a Service would look like etcd's settings. */
export async function serviceNames(namespace) {
  await new Cluster(namespace, 'etcd').install(3)
  await checkServiceNames(namespace, 'etcd')
  // What all scenarios rely on.
  await assert.rejects(
    namespace.sh('kubectl run unrestricted --image quorate:next'),
    /violates PodSecurity/,
  )
  await assert.rejects(
    namespace.sh('kubectl exec etcd-0 -- touch /tmp/file'),
    /Read-only file system/,
  )
  assert.equal(await namespace.sh('kubectl exec etcd-0 -- stat --format %u /proc/1'), '1000\n')
}

export async function password(namespace) {
  await namespace.follow('TLS and users')
  await namespace.rolledOut('quorate', 3)
  await namespace.sh('kubectl exec quorate-0 -- quorate put key value')
  await assert.rejects(
    new Cluster(namespace).withClient((client) => client.get('key')),
    /user name is empty/,
  )
}

/** Members and jobs of each kind have to present the certificate and the password. */
export async function tlsAndPassword(namespace) {
  const tls = await createTlsSecret(namespace)
  await namespace.sh(`kubectl create secret generic root --from-literal=password='${PASSWORD}'`)
  const user = { name: 'root', password: PASSWORD }
  const cluster = new Cluster(namespace, 'quorate', { tls, user })
  const values = '--set rootPasswordSecret=root,backup.schedule=@yearly'
  const refusesStrangers = async () => {
    const read = (options) =>
      new Cluster(namespace, 'quorate', options).withClient((client) => client.get('key'))
    await Promise.all([
      assert.rejects(read({ tls }), /user name is empty/),
      assert.rejects(read({ tls, user: { ...user, password: 'wrong' } }), /authentication failed/),
      assert.rejects(read({ tls: { caFile: tls.caFile }, user })),
      assert.rejects(read({ user })),
    ])
  }
  await cluster.install(3, values)
  await refusesStrangers()
  await cluster.whileWriting(async () => {
    await cluster.replace('quorate-1', 3)
    for (const count of [4, 3]) {
      await cluster.upgrade(`--set replicas=${count}`)
      await cluster.settled(count)
    }
  })
  await namespace.sh('kubectl exec quorate-0 -- quorate status')
  await namespace.runJob('now', 'quorate-backup')
  await namespace.sh('helm uninstall quorate')
  await namespace.sh('kubectl delete pvc --selector app=quorate')
  await cluster.neverEmpty(() => cluster.install(3, `${values},restore.from=quorate-backups`))
  await refusesStrangers()
}

/** Sets it in values.yaml. It is also valid in the `others` namespaces. Returns the files, for a client. */
export async function createTlsSecret(namespace, others = []) {
  const names = [namespace, ...others].flatMap((one) => [
    ...namesOf('quorate', one),
    `*.quorate-peers.${one.name}.svc`,
  ])
  const request = 'openssl req -x509 -noenc -days 90 -newkey ec -pkeyopt ec_paramgen_curve:P-256'
  await namespace.sh(`${request} -subj /CN=authority -keyout ca.key -out ca.crt`)
  await namespace.sh(`${request} -subj /CN=quorate -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \\
    -addext basicConstraints=CA:false -addext extendedKeyUsage=serverAuth,clientAuth \\
    -addext 'subjectAltName=${names.map((name) => `DNS:${name}`)}'`)
  await namespace.sh('kubectl create secret generic tls --from-file ca.crt,tls.crt,tls.key')
  namespace.write('values.yaml', 'tls: { secret: tls }\n')
  const file = (name) => join(namespace.folder, name)
  return { caFile: file('ca.crt'), certFile: file('tls.crt'), keyFile: file('tls.key') }
}
