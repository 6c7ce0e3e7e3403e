/** gRPC's status codes, and the error that the transport throws and accepts. */

export const Code = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const

/** gRPC's status codes, such as 14 for UNAVAILABLE. */
export type Code = (typeof Code)[keyof typeof Code]

/** gRPC trailers. Keys are lower-case, and those that end in `-bin` have base64 values. */
export type Trailers = Readonly<Record<string, string>>

/**
 * Why no server has processed a request. `unsent`: there was no connection, or the server does not
 * speak gRPC. `refused`: the server closed the stream unread, with a GOAWAY for an earlier stream.
 */
export type Undelivered = 'unsent' | 'refused'

/**
 * A call that did not succeed. If a handler throws it, the client gets its code, message and
 * trailers. For any other exception the client gets INTERNAL without a text, because the text could
 * reveal other clients' data.
 */
export class RpcError extends Error {
  override readonly name = 'RpcError'
  readonly code: Code
  readonly trailers: Trailers
  /** Set by the client if no server has processed the request. If undefined, one may have. */
  readonly undelivered?: Undelivered | undefined

  constructor(code: Code, message: string, trailers: Trailers = {}, undelivered?: Undelivered) {
    super(message)
    this.code = code
    this.trailers = trailers
    this.undelivered = undelivered
  }
}

/** An error whose message reaches every client unchanged; see `messageFor`. */
export class VerbatimError extends RpcError {}

/** The trailer (value `yes`) by which a server promises that the request is never executed. */
export const NOT_EXECUTED = 'quorate-not-executed'
export const WITH_NOT_EXECUTED: Trailers = { [NOT_EXECUTED]: 'yes' }

/** The error text if a server may have executed the request, but cannot buffer the response. */
export const ANSWER_NOT_BUFFERED =
  'quorate: the request may have been executed, but too many responses are waiting to be read'

/** Whether the client uses gRPC's Go library, as etcd's does. */
export function isGoClient(userAgent = ''): boolean {
  return userAgent.includes('grpc-go/')
}

/**
 * Whether the client may resend a write after this error. etcd's Go client does so after these two
 * codes until its own timer fires, which can be later than the server's: their clocks differ.
 */
export function isResent({ code }: RpcError, path = '', userAgent = ''): boolean {
  if (code !== Code.DEADLINE_EXCEEDED && code !== Code.CANCELLED) return false
  return isGoClient(userAgent) && !path.startsWith('/quorate.')
}

export const TIMED_OUT = 'etcdserver: request timed out'

/** etcd's error for a request that may have been executed. No client resends a write after it. */
export function timedOut(): RpcError {
  return new RpcError(Code.UNAVAILABLE, TIMED_OUT)
}

/**
 * Returns the error text to send to this client. A request that this server has not executed may be
 * retried elsewhere, but etcd's Go client retries a write only after one specific text.
 */
export function messageFor(error: RpcError, userAgent = ''): string {
  const { code, message, trailers } = error
  if (error instanceof VerbatimError) return message
  if (code !== Code.UNAVAILABLE || trailers[NOT_EXECUTED] !== 'yes') return message
  return isGoClient(userAgent) ? 'there is no connection available' : message
}

/** The error that ends watches and other long calls at shutdown. etcd's clients fail over. */
export function serverStopped(trailers?: Trailers): RpcError {
  return new RpcError(Code.UNAVAILABLE, 'etcdserver: server stopped', trailers)
}

export function answerNotBuffered(): RpcError {
  return new RpcError(Code.RESOURCE_EXHAUSTED, ANSWER_NOT_BUFFERED)
}

const NAMES = new Map<number, string>(Object.entries(Code).map(([name, code]) => [code, name]))

/** Returns a status code's name, such as `NOT_FOUND` for 5, or the number if it is unknown. */
export function codeName(code: number): string {
  return NAMES.get(code) ?? String(code)
}

/** Converts a received status code. Unknown codes become UNKNOWN. */
export function toCode(code: number): Code {
  for (const known of Object.values(Code)) if (known === code) return known
  return Code.UNKNOWN
}

export function callerDisconnected(): RpcError {
  return new RpcError(Code.CANCELLED, 'the caller has disconnected')
}

/** A header of etcd's Snapshot call, by which the client promises a ReportBackup afterwards. */
export const REPORTS_BACKUP = 'quorate-reports-backup'
/** A header of etcd's Snapshot call, by which the client asks the member not to check its quorum. */
export const ACCEPTS_STALE_BACKUP = 'quorate-accepts-stale-backup'
