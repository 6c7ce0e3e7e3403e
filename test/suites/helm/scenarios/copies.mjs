// An operator starts copies of the volumes in another namespace, while the original serves.
import assert from 'node:assert/strict'
import { until } from '../../kubernetes/until.mjs'
import { Cluster } from '../cluster.mjs'
import { run } from '../command.mjs'
import { folderOfClaim } from '../kubelet/provisioner.mjs'
import { Namespace, podsOf } from '../namespace.mjs'
import { createTlsSecret } from './access.mjs'

const HEADING = 'A copy in another namespace'
const PODS = podsOf('quorate', 3)

export const copy = (namespace) => rehearse(namespace, false)

/** These members have the namespace in their addresses, so the copies know how to reach the originals. */
export const copyWithTls = (namespace) => rehearse(namespace, true)

async function rehearse(namespace, hasTls) {
  const other = new Namespace(namespace.kubernetes, `${namespace.name}-drill`)
  const options = hasTls ? { tls: await createTlsSecret(namespace, [other]) } : {}
  const [original, copied] = [namespace, other].map((one) => new Cluster(one, 'quorate', options))
  const ids = await original.install(3)

  const drill = async () => {
    copied.acknowledged = [...original.acknowledged]
    await original.settled(3)
    for (const pod of hasTls ? PODS : PODS.slice(0, 2)) {
      await copyVolume(pod, namespace, other)
      await original.moreWrites()
    }
    if (hasTls)
      await other.sh(
        `cd ${namespace.folder} && kubectl create secret generic tls --from-file ca.crt,tls.crt,tls.key`,
      )
    await other.sh(`cp ${namespace.folder}/values.yaml .`)
    await other.follow(HEADING)
    if (hasTls) {
      await copied.assertWaiting(PODS)
      // A member that had heard of a later start of itself would not come back.
      await namespace.crash('quorate-0')
      assert.deepEqual(await original.settled(3), ids)
      await other.follow(HEADING, { text: 'relocate' })
    }
    await copied.settled(3)
    const inCopy = await copied.withClient((client) => client.put('drill', 'only in the copy'))
    const { header, kvs } = await original.withClient((client) => client.range('drill'))
    assert.deepEqual(kvs, [])
    assert.equal(header.clusterId !== inCopy.header.clusterId, hasTls)
    await original.moreWrites()
    await namespace.crash('quorate-1')
    assert.deepEqual(await original.settled(3), ids)
  }
  await original.whileWriting(() => other.run(drill))
}

async function copyVolume(pod, from, to) {
  const { api } = from.kubernetes
  const name = `data-${pod}`
  const { accessModes, resources } = (await from.get(`persistentvolumeclaims/${name}`)).spec
  await api.create(`/api/v1/namespaces/${to.name}/persistentvolumeclaims`, {
    metadata: { name },
    spec: { accessModes, resources },
  })
  const source = await folderOfClaim(api, from.name, name)
  const target = await until(`${name} is bound`, () => folderOfClaim(api, to.name, name))
  await from.pod(pod).freeze(() => run('cp', ['--archive', `${source.path}/.`, target.path]))
}
