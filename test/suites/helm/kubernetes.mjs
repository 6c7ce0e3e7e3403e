// A Kubernetes cluster. The control plane, kube-proxy and CoreDNS are the real programs, and the kubelet is a stand-in.
import { spawn } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Api } from '../kubernetes/api.mjs'
import { kubeadm } from '../kubernetes/kubeadm.mjs'
import { addNodes } from '../kubernetes/nodes.mjs'
import { StaticPod } from '../kubernetes/static-pod.mjs'
import { until } from '../kubernetes/until.mjs'
import { run } from './command.mjs'
import { Kubelet } from './kubelet/kubelet.mjs'
import { Network, resolverConfig, SERVICE_RANGES } from './kubelet/network.mjs'
import { provisionVolumes } from './kubelet/provisioner.mjs'

const NODES = 5
const PROXY_PORT = 8001

export async function startKubernetes({ programs, scratch, images }) {
  // The first machine of machines.sh. The network namespace of this process is that of all other nodes.
  const machine = { name: 'cp1', address: '192.0.2.1', folder: join(scratch, 'cp1') }
  const kubeconfig = join(machine.folder, 'super-admin.conf')
  const api = await startControlPlane(machine, programs)
  await addNodes(api, NODES)
  const network = await Network.create()
  await startServices(machine.folder, programs, kubeconfig)
  provisionVolumes(api, scratch)
  const kubelet = new Kubelet({ api, network, images, scratch })
  const env = { PATH: `${programs}:${process.env.PATH}`, HOME: scratch, KUBECONFIG: kubeconfig }
  return { api, kubelet, images, scratch, env }
}

async function startControlPlane(machine, programs) {
  const written = kubeadm(machine, [machine], programs)
  const containerOf = (name) => {
    const container = written(name)
    const command = container.command.map((word) =>
      word.replace(/(?<=^--service-cluster-ip-range=).*/, SERVICE_RANGES),
    )
    return { ...container, command }
  }
  const api = new Api(machine, PROXY_PORT, programs)
  for (const name of ['etcd', 'kube-apiserver']) {
    const pod = new StaticPod(machine, containerOf(name), programs)
    pod.start()
    await pod.ready()
  }
  for (const name of ['kube-controller-manager', 'kube-scheduler']) {
    const container = containerOf(name)
    // There is one of each, and on a busy machine it would lose its lease.
    container.command.push('--leader-elect=false')
    new StaticPod(machine, container, programs).start()
  }
  await until('kubectl proxy answers', () => api.get('/version'))
  return api
}

/** Gives Services their addresses and names, for pods and for this process. */
async function startServices(folder, programs, kubeconfig) {
  const start = (name, args) => {
    const log = openSync(join(folder, `${name}.log`), 'a')
    spawn(join(programs, name), args, { stdio: ['ignore', log, log] })
  }
  start('kube-proxy', [
    ...[`--kubeconfig=${kubeconfig}`, '--hostname-override=node-0'],
    ...['--proxy-mode=nftables', '--masquerade-all'],
    // These two would have an effect outside the namespaces.
    ...['--conntrack-max-per-core=0', '--oom-score-adj=0'],
  ])
  const corefile = join(folder, 'Corefile')
  const kubernetes = `kubernetes cluster.local in-addr.arpa {\nendpoint http://127.0.0.1:${PROXY_PORT}\n}`
  // The second block answers as an upstream server does for a name that it does not know.
  writeFileSync(
    corefile,
    `cluster.local in-addr.arpa {\nerrors\n${kubernetes}\n}\n. {\ntemplate ANY ANY {\nrcode NXDOMAIN\n}\n}\n`,
  )
  start('coredns', ['-conf', corefile])
  const resolver = join(folder, 'resolv.conf')
  writeFileSync(resolver, resolverConfig('default'))
  // Only the mount namespace of the suite sees this.
  await run('mount', ['--bind', resolver, '/etc/resolv.conf'])
  const { address } = await until('CoreDNS answers', () => lookup('kubernetes.default'))
  await until('kube-proxy has written its rules', async () =>
    (await run('nft', ['list', 'ruleset'])).includes(address),
  )
}
