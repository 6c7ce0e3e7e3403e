/**
 * Translates a log line to etcd's message, level and fields where etcd logs the same event, because
 * alerts and scripts search for those. Other lines are unchanged.
 */
import type { LogLine } from './etcd-line.js'

type Fields = Readonly<Record<string, unknown>>
type Wording = (fields: Fields) => Partial<LogLine>

const raft =
  (text: (fields: Fields) => string): Wording =>
  (fields) => ({ logger: 'raft', message: text(fields), fields: {} })

const became = (role: string) => raft((f) => `${f.memberId} became ${role} at term ${f.term}`)

const rejected: Wording = ({ port, remoteAddress, reason, ...count }) => ({
  message: `rejected connection on ${port} endpoint`,
  fields: { 'remote-addr': remoteAddress, error: withGoWords(reason), ...count },
})

const WORDINGS: ReadonlyMap<string, Wording> = new Map<string, Wording>([
  ['became leader', became('leader')],
  ['became candidate', became('candidate')],
  ['became follower', became('follower')],
  [
    'found a leader',
    raft((f) => `raft.node: ${f.memberId} elected leader ${f.leaderId} at term ${f.term}`),
  ],
  [
    'lost the leader',
    raft((f) => `raft.node: ${f.memberId} lost leader ${f.beforeId} at term ${f.term}`),
  ],
  [
    'the leader has changed',
    raft(
      (f) =>
        `raft.node: ${f.memberId} changed leader from ${f.beforeId} to ${f.leaderId} at term ${f.term}`,
    ),
  ],
  [
    'stepped down without quorum',
    (fields) => ({
      ...raft((f) => `${f.memberId} stepped down to follower since quorum is not active`)(fields),
      level: 'warn',
    }),
  ],
  [
    'connected to a peer',
    ({ peer, peerId }) => ({ message: 'peer became active', fields: { peerId, peer } }),
  ],
  [
    'no connection to a peer',
    ({ peer, peerId, reason }) => ({
      level: 'warn',
      message: 'peer became inactive (message send to peer failed)',
      fields: { peerId, peer, error: withGoWords(reason) },
    }),
  ],
  ['a peer refuses this node', (fields) => refusal(fields, 'request sent was ignored due to')],
  ['refused the connection of a peer', (fields) => refusal(fields, 'request')],
  ['rejected a TLS connection', rejected],
  ['the other side refused a TLS connection', rejected],
  [
    'snapshot taken',
    ({ index }) => ({ message: 'saved snapshot', fields: { 'snapshot-index': index } }),
  ],
  [
    'stopping',
    ({ why }) => {
      const signal = SIGNALS.get(why)
      return signal === undefined
        ? {}
        : { message: 'received signal; shutting down', fields: { signal } }
    },
  ],
  ['stopped', () => ({ message: 'closed etcd server' })],
])

const SIGNALS: ReadonlyMap<unknown, string> = new Map([
  ['SIGINT', 'interrupt'],
  ['SIGTERM', 'terminated'],
])

/** Go's error texts for the causes of a failed TLS handshake. */
const GO_WORDS: readonly (readonly [reason: RegExp, words: string])[] = [
  [/PEER_DID_NOT_RETURN_A_CERTIFICATE/, "tls: client didn't provide a certificate"],
  [/accept our certificate/, 'remote error: tls: bad certificate'],
  [/common name is not one of|is valid for none of/, 'client certificate authentication failed'],
  [/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/, 'x509: certificate has expired or is not yet valid'],
  [/UNABLE_TO_(GET|VERIFY)|SELF_SIGNED/, 'x509: certificate signed by unknown authority'],
  [/WRONG_VERSION_NUMBER|HTTP_REQUEST/, 'tls: first record does not look like a TLS handshake'],
]

export function toEtcdWording(line: LogLine): LogLine {
  return { ...line, ...WORDINGS.get(line.message)?.({ ...line.fields }) }
}

function withGoWords(reason: unknown): string {
  const text = String(reason)
  const [, words] = GO_WORDS.find(([pattern]) => pattern.test(text)) ?? []
  return words === undefined ? text : `${words} (${text})`
}

function refusal({ code }: Fields, subject: string): Partial<LogLine> {
  const message = `${subject} cluster ID mismatch`
  return code === 'cluster' ? { level: 'warn', message } : { level: 'warn' }
}
