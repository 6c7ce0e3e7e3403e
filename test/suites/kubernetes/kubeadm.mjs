// What kubeadm writes for a machine of a control plane: certificates, kubeconfigs, and a manifest for each program.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parse, stringify } from 'yaml'

const API_VERSION = 'kubeadm.k8s.io/v1beta4'
/** What all machines of a control plane have in common. */
const AUTHORITIES = ['ca', 'front-proxy-ca', 'etcd/ca']
const SHARED = [
  'sa.key',
  'sa.pub',
  ...AUTHORITIES.flatMap((name) => [`${name}.crt`, `${name}.key`]),
]

/** Creates the files of `machine` in its folder, and returns the containers of its manifests by name. */
export function kubeadm(machine, machines, programs) {
  const { folder } = machine
  const file = join(folder, 'kubeadm.yaml')
  const manifests = join(folder, 'manifests')
  mkdirSync(manifests, { recursive: true })
  const [first] = machines
  if (machine !== first)
    for (const shared of SHARED) {
      const copy = join(folder, 'pki', shared)
      mkdirSync(dirname(copy), { recursive: true })
      copyFileSync(join(first.folder, 'pki', shared), copy)
    }
  const program = join(programs, 'kubeadm')
  const version = execFileSync(program, ['version', '--output', 'short'], { encoding: 'utf8' })
  const documents = configuration(machine, machines, version.trim())
  writeFileSync(file, documents.map((document) => stringify(document)).join('---\n'))
  const phase = (...args) =>
    execFileSync(program, ['init', 'phase', ...args, '--config', file], {
      // Without a dry run the manifests would go to /etc/kubernetes.
      env: { ...process.env, KUBEADM_INIT_DRYRUN_DIR: manifests },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
  phase('certs', 'all')
  phase('kubeconfig', 'all', '--kubeconfig-dir', folder)
  phase('etcd', 'local', '--dry-run')
  phase('control-plane', 'all', '--dry-run')
  return (name) => {
    const text = readFileSync(join(manifests, `${name}.yaml`), 'utf8')
    return parse(text.replaceAll('/etc/kubernetes/', `${folder}/`)).spec.containers[0]
  }
}

function configuration({ name, address, folder }, machines, kubernetesVersion) {
  const flags = (values) => Object.entries(values).map(([flag, value]) => ({ name: flag, value }))
  const members = machines.map((one) => `${one.name}=https://${one.address}:2380`)
  const endpoints = machines.map((one) => `https://${one.address}:2379`)
  return [
    {
      apiVersion: API_VERSION,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: address },
      nodeRegistration: { name },
    },
    {
      apiVersion: API_VERSION,
      kind: 'ClusterConfiguration',
      kubernetesVersion,
      certificatesDir: join(folder, 'pki'),
      etcd: {
        local: {
          dataDir: join(folder, 'data'),
          extraArgs: flags({
            'initial-cluster': members.join(),
            'listen-metrics-urls': `http://${address}:2381`,
          }),
        },
      },
      // The first API server uses all members, as with `etcd.external`. The others use the one beside them, as kubeadm
      // has it by default.
      apiServer: {
        extraArgs: name === machines[0].name ? flags({ 'etcd-servers': endpoints.join() }) : [],
      },
      // Nodes without kubelets send no heartbeats.
      controllerManager: { extraArgs: flags({ 'node-monitor-grace-period': '1h' }) },
    },
  ]
}
