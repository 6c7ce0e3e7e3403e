// The network of the pods: a network namespace for each, on one bridge.
import { writeFileSync } from 'node:fs'
import { run } from '../command.mjs'

/** The bridge's address, where CoreDNS listens too. */
const GATEWAY = '10.244.0.1'
/** kubeadm's default. */
const SERVICES = '10.96.0.0/12'
const GATEWAY_6 = 'fd00:244::1'
const SERVICES_6 = 'fd00:96::/112'
export const SERVICE_RANGES = `${SERVICES},${SERVICES_6}`

/** The pods of this namespace have only IPv6. Those of all others have only IPv4. */
const hasIPv6 = (namespace) => namespace === 'ipv6'

const ip = (lines, ...flags) =>
  run('ip', [...flags, '-batch', '-'], { input: `${lines.join('\n')}\n` })

export class Network {
  #last = 1

  static async create() {
    await ip([
      // A bridge without a hardware address of its own changes it as pods come and go.
      'link add pods address 02:00:00:00:00:01 up type bridge',
      `address add ${GATEWAY}/16 dev pods`,
      `route add ${SERVICES} dev pods`,
      `address add ${GATEWAY_6}/64 dev pods nodad`,
      `route add ${SERVICES_6} dev pods`,
    ])
    writeFileSync('/proc/sys/net/ipv6/conf/all/forwarding', '1')
    writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
    return new Network()
  }

  /** Creates the namespace of a pod, with an address that no pod has had. */
  async attach(namespace) {
    const number = ++this.#last
    const name = `pod${number}`
    const [address, prefix, gateway] = hasIPv6(namespace)
      ? [`fd00:244::${number}`, '64 nodad', GATEWAY_6]
      : [`10.244.${number >> 8}.${number & 255}`, '16', GATEWAY]
    await ip([
      `netns add ${name}`,
      `link add ${name} master pods up type veth peer name eth0 netns ${name}`,
      // A Service may send a pod's request back to that pod.
      `link set ${name} type bridge_slave hairpin on`,
    ])
    await ip(
      [
        'link set lo up',
        `address add dev eth0 ${address}/${prefix}`,
        'link set eth0 up',
        `route add default via ${gateway}`,
      ],
      ...['-netns', name],
    )
    return {
      address,
      file: `/run/netns/${name}`,
      disconnect: () => ip([`link set ${name} nomaster`]),
      detach: () => ip([`link delete ${name}`, `netns delete ${name}`]),
    }
  }
}

/** /etc/resolv.conf under the policy ClusterFirst. */
export function resolverConfig(namespace) {
  const domains = `${namespace}.svc.cluster.local svc.cluster.local cluster.local`
  return `search ${domains}\nnameserver ${hasIPv6(namespace) ? GATEWAY_6 : GATEWAY}\noptions ndots:5\n`
}

/** The files that a kubelet writes into /etc. */
export function networkFiles({ metadata, spec }, address) {
  const host = spec.hostname ?? metadata.name
  const full = spec.subdomain
    ? `${host}.${spec.subdomain}.${metadata.namespace}.svc.cluster.local `
    : ''
  return {
    hostname: `${host}\n`,
    hosts: `127.0.0.1 localhost\n::1 localhost\n${address} ${full}${host}\n`,
    'resolv.conf': resolverConfig(metadata.namespace),
  }
}
