// Nodes without kubelets: every pod that is bound to them is reported as running, and removed when it is deleted.

const NODES = '/api/v1/nodes'
const PODS = '/api/v1/pods'

export async function addNodes(api, count) {
  for (let i = 0; i < count; i++) {
    const name = `node-${i}`
    await api.create(NODES, { metadata: { name, labels: { 'kubernetes.io/hostname': name } } })
    const resources = { cpu: '64', memory: '256Gi', pods: '500' }
    const conditions = [{ type: 'Ready', status: 'True' }]
    // The switch of machines.sh. kube-proxy waits until its node has an address.
    const addresses = [{ type: 'InternalIP', address: '192.0.2.254' }]
    const status = { capacity: resources, allocatable: resources, conditions, addresses }
    await api.patch(`${NODES}/${name}/status`, { status })
  }
}

/** Goes on until the process ends. */
export function runPods(api) {
  api.follow(PODS, (pod, type) => type !== 'DELETED' && runPod(api, pod))
}

async function runPod(api, { metadata, spec, status }) {
  if (spec.nodeName === undefined) return
  const path = `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`
  if (metadata.deletionTimestamp) await api.delete(`${path}?gracePeriodSeconds=0`)
  else if (status.phase === 'Pending') {
    const conditions = [{ type: 'Ready', status: 'True' }]
    await api.patch(`${path}/status`, { status: { phase: 'Running', conditions } })
  }
}
