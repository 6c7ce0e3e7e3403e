/**
 * Descriptions of the counters of `quorate status --json`. As metrics they are called
 * `quorate_NAME_total`. docs/reference/metrics.md lists them.
 */
export const COUNTER_HELP: Readonly<Record<string, string>> = {
  peer_messages_sent: 'Messages sent to peers.',
  peer_bytes_sent: 'Bytes of messages sent to peers.',
  peer_frames_sent: 'Frames sent to peers; one frame may hold many messages.',
  peer_messages_received: 'Messages received from peers.',
  peer_bytes_received: 'Bytes of messages received from peers.',
  peer_dropped_blocked: 'Messages dropped by a partition that was set on this node.',
  peer_dropped_lost: 'Messages dropped by fault injection.',
  peer_dropped_delayed: 'Messages dropped because fault injection already delayed too many.',
  peer_delayed: 'Messages delayed by fault injection.',
  peer_duplicated: 'Messages sent twice by fault injection.',
  peer_dropped_full: "Messages dropped because a peer's queue was full.",
  peer_dropped_disconnected: 'Messages dropped because a peer was not connected.',
  peer_dropped_unformed: 'Messages dropped because the cluster had not formed.',
  peer_dropped_oversize: 'Messages dropped because they were too large.',
  peer_dropped_unknown: 'Messages dropped because they were to or from an unknown node.',
  peer_corrupt_frames: 'Frames from peers with a wrong checksum or content.',
  peer_dials: 'Attempts to connect to a peer.',
  peer_connects: 'Connections to peers that were established.',
  peer_refusals: 'Handshakes with peers that were refused, by either side.',
  peer_probes: 'Probes of the machine of a silent leader.',
  peer_probes_unanswered: 'Probes that the machine of a silent leader did not answer.',
  peer_snapshots_sent: 'Snapshots sent to peers.',
  peer_snapshot_bytes_sent: 'Bytes of snapshots sent to peers.',
  wal_syncs: 'Syncs of the log.',
  wal_bytes: 'Bytes written to the log.',
  wal_segments: 'Segments of the log that are on disk now.',
  signatures_verifications: 'Signatures that were verified.',
  signatures_remembered: 'Signatures that had been verified before.',
  signatures_macs: 'Requests that were accepted by their MAC.',
  state_parts_fetched: 'Parts of snapshots fetched from other replicas.',
  state_parts_own: "Parts of snapshots taken from this replica's own last one.",
  state_lies_seen: 'Parts of snapshots that another replica sent with wrong content.',
  logins_refused: 'Logins with a wrong name or password.',
  requests_refused: 'Requests rejected for lack of permission or of a valid user.',
  new_views_refused: 'NEW-VIEW messages that were rejected.',
}

export function helpOf(counter: string): string {
  return COUNTER_HELP[counter] ?? 'A counter of `quorate status --json`.'
}
