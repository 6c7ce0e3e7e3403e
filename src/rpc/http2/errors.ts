/** Why a stream or a connection ended (RFC 9113, 5.4 and 7). */
export const Errors = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  INTERNAL_ERROR: 2,
  FLOW_CONTROL_ERROR: 3,
  SETTINGS_TIMEOUT: 4,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  CANCEL: 8,
  COMPRESSION_ERROR: 9,
  CONNECT_ERROR: 10,
  ENHANCE_YOUR_CALM: 11,
  INADEQUATE_SECURITY: 12,
  HTTP_1_1_REQUIRED: 13,
} as const

/** An HTTP/2 error code. It may be missing from `Errors`, because a newer peer can send any. */
export type ErrorCode = number

/** A protocol violation by the peer. It ends the stream if it names one, or else the connection. */
export class Http2Error extends Error {
  override readonly name = 'Http2Error'
  readonly code: ErrorCode
  readonly stream: number

  constructor(code: ErrorCode, message: string, stream = 0) {
    super(message)
    this.code = code
    this.stream = stream
  }
}
