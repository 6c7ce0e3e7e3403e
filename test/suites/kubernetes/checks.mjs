// The checks, in their order. Each goes on with what the ones before it have left.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { CONFIG_MAPS } from './api.mjs'
import { until } from './until.mjs'
import { writeDuring } from './writes.mjs'

const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases'
const DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments'
const PODS = '/api/v1/namespaces/default/pods'

export const CHECKS = {
  'a write through one API server is read through the other at once': async ({ apis }) => {
    const [one, other] = apis
    await one.create(CONFIG_MAPS, { metadata: { name: 'counter' } })
    for (let i = 0; i < 100; i++) {
      await one.patch(`${CONFIG_MAPS}/counter`, { data: { count: String(i) } })
      const { items } = await other.get(CONFIG_MAPS)
      assert.equal(items.find(({ metadata }) => metadata.name === 'counter').data.count, String(i))
    }
  },

  'the pages of a list are of one revision, while others write': async ({ apis: [api] }) => {
    const names = Array.from({ length: 200 }, (_, i) => `page-${i}`)
    for (const name of names) await api.create(CONFIG_MAPS, { metadata: { name } })
    const listed = []
    let next = ''
    do {
      const { items, metadata } = await api.get(`${CONFIG_MAPS}?limit=50&continue=${next}`)
      listed.push(...items.map((item) => item.metadata.name))
      next = metadata.continue ?? ''
      const name = `page-written-after-${listed.length}`
      if (next !== '') await api.create(CONFIG_MAPS, { metadata: { name } })
    } while (next !== '')
    assert.deepEqual(listed.filter((name) => name.startsWith('page-')).sort(), names.sort())
  },

  'when the leading controller manager is killed, another takes its lease': async (plane) => {
    const lease = async () => (await plane.apis[0].get(`${LEASES}/kube-controller-manager`)).spec
    const { holderIdentity } = await until('a leader', async () => {
      const spec = await lease()
      return spec.holderIdentity && spec
    })
    const leader = plane.managers.find(({ machine }) => holderIdentity.startsWith(machine.name))
    await leader.end('SIGKILL')
    await until('another leader', async () => {
      const spec = await lease()
      return spec.holderIdentity !== holderIdentity && spec.renewTime > spec.acquireTime
    })
  },

  'a deployment scales up and down': async ({ apis: [api] }) => {
    await deploy(api, 'web')
    for (const replicas of [40, 5]) await scale(api, 'web', replicas)
  },

  'kill -9 of the leading member loses no object and no event': async (plane) => {
    const leads = async (member) => /^etcd_server_is_leader 1$/m.test(await member.page('/metrics'))
    const { lost, repeated } = await writeDuring('killed', plane.apis, async () => {
      const leader = await until('a leading member', async () => {
        const leading = await Promise.all(plane.members.map(leads))
        return plane.members[leading.indexOf(true)]
      })
      await leader.end('SIGKILL')
      await leader.ready()
    })
    assert.deepEqual({ lost, repeated }, { lost: [], repeated: [] })
  },

  'members restart one after the other, and no write fails': async (plane) => {
    const { lost, repeated, errors } = await writeDuring('restarted', plane.apis, async () => {
      for (const member of plane.members) {
        await member.end('SIGTERM')
        await member.ready()
      }
    })
    assert.deepEqual({ lost, repeated, errors }, { lost: [], repeated: [], errors: {} })
  },

  'a restored backup has the objects of its time, and controllers go on': async (plane) => {
    const [api] = plane.apis
    const backup = join(plane.machines[0].folder, 'backup.db')
    const names = async () =>
      (await api.get(CONFIG_MAPS)).items.map(({ metadata }) => metadata.name)
    const before = await names()
    plane.save(backup)
    await api.create(CONFIG_MAPS, { metadata: { name: 'after-the-backup' } })
    await plane.restore(backup)
    assert.deepEqual(await names(), before)
    await deploy(api, 'after-the-restore')
  },
}

async function deploy(api, name) {
  const labels = { app: name }
  const template = { metadata: { labels }, spec: { containers: [{ name, image: 'none' }] } }
  await api.create(DEPLOYMENTS, {
    metadata: { name },
    spec: { replicas: 0, selector: { matchLabels: labels }, template },
  })
  await scale(api, name, 10)
}

async function scale(api, name, replicas) {
  await api.patch(`${DEPLOYMENTS}/${name}`, { spec: { replicas } })
  await until(`${name} has ${replicas} pods`, async () => {
    const { status } = await api.get(`${DEPLOYMENTS}/${name}`)
    const { items } = await api.get(`${PODS}?labelSelector=app%3D${name}`)
    return status.availableReplicas === replicas && items.length === replicas
  })
}
