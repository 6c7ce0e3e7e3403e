/** Derives a cause and advice from the last error of a connection to a peer. */
import { type LinkFailure, NOT_AT_ADDRESS } from '../../rpc/communicator/types.js'
import {
  AT_LAST_ADDRESS,
  NO_CONNECTION,
  NO_DNS_ANSWER,
  NO_SUCH_HOST,
  REFUSED,
} from '../../rpc/link.js'

export const NO_INBOUND_CONNECTION = 'it responds, but no connection of its own arrives'
export const OPEN_PEER_PORT_ADVICE =
  "check that the others can reach this node's peer port: its firewall, --listen-peer-urls, its name in DNS and its certificate. If it has moved and the members have never changed, the others still dial its former address: restart them with the new --initial-cluster"

interface LinkCause {
  /** The cause in a few words, without an address or any text from the peer. */
  readonly summary: string
  /** Absent if the cause is unknown. */
  readonly cause?: string
  readonly next: string
  /** True if the peer may have exited. If false, advising to start the peer would not help. */
  readonly mayBeDown: boolean
}

interface Peer {
  readonly member: string
  /** True if the peer's own connection to this node is open. */
  readonly isRunning: boolean
}

export function linkCause(
  { reason, isRefused, isAnnounced, breaks }: LinkFailure,
  { member, isRunning }: Peer = { member: 'the peer', isRunning: false },
): LinkCause {
  const known = (summary: string, next: string, cause = summary) => ({
    summary,
    cause,
    next,
    mayBeDown: false,
  })
  const openPort = `let the members reach the peer port of ${member}: check its firewall and --listen-peer-urls`
  const start = `start ${member}; its log says why it exited. If its machine is lost, replace the member (docs/recovery.md)`
  if (reason === NOT_AT_ADDRESS) return known(NO_INBOUND_CONNECTION, OPEN_PEER_PORT_ADVICE)
  if (isRefused)
    return known(
      'the handshake is refused',
      `compare the settings of the members, and read the log of ${member}`,
      `the handshake is refused: ${reason}`,
    )
  if (breaks > 1)
    return known(
      'connections open, and break within seconds',
      'check whether the network drops large packets (MTU), whether either member was frozen, and any proxy between the members',
    )
  const mendDns = 'fix the DNS server, or the route to it (/etc/resolv.conf)'
  if (reason === NO_DNS_ANSWER) return known(NO_DNS_ANSWER, mendDns)
  if (reason.endsWith(AT_LAST_ADDRESS)) {
    const summary = `${NO_DNS_ANSWER}, and it is not at its last address`
    if (isRunning) return known(summary, mendDns)
    return { ...known(summary, `if it runs, ${mendDns}. Otherwise ${start}`), mayBeDown: true }
  }
  if (reason === NO_SUCH_HOST)
    return known('DNS does not know its name', `fix the DNS record of ${member}, or start its pod`)
  if (reason.includes('shows the certificate of'))
    return known(
      'the TLS handshake fails',
      `give ${member} a certificate for its name and this cluster: \`quorate pki --token\` must match --initial-cluster-token`,
      `the TLS handshake fails: ${reason}`,
    )
  if (/certificate|TLS|cipher/.test(reason))
    return known(
      'the TLS handshake fails',
      'give all members valid certificates from the same CA that include their addresses',
      `the TLS handshake fails: ${reason}`,
    )
  const isClosed = reason === REFUSED
  if (isClosed || reason === NO_CONNECTION || /EHOSTUNREACH|ENETUNREACH|ETIMEDOUT/.test(reason)) {
    const port = isClosed ? 'its peer port refuses connections' : 'its peer port does not answer'
    if (isRunning) return known(port, openPort, `${port}, although it runs`)
    const next = isClosed ? start : `check its machine and the firewall, or ${start}`
    return { ...known(isAnnounced ? 'it was stopped' : port, next), mayBeDown: true }
  }
  if (reason === 'no answer to the handshake')
    return known(
      'it accepts connections, but does not answer',
      `check whether the process of ${member} is frozen, gets no CPU, or waits for a disk that hangs`,
    )
  const next = `read the log of ${member}. The last attempt failed with: ${reason}`
  return {
    summary: isAnnounced ? 'it was stopped' : 'the connection has failed',
    next,
    mayBeDown: true,
  }
}
