/** Requests to the node that served the page. */

/** The auth token of the logged-in user. It lives only in memory, so a reload logs out. */
let token: string | null = null

/** The access key from the URL that `quorate tables dashboard` prints. */
const KEY = encodeURIComponent(new URLSearchParams(location.search).get('key') ?? '1')

export class ApiError extends Error {
  /** The gRPC status code. */
  readonly code: number

  constructor(message: string, code: number) {
    super(message)
    this.code = code
  }
}

const UNAVAILABLE = 14
/** DEADLINE_EXCEEDED and UNAVAILABLE: the write may have been executed. */
const UNCERTAIN_CODES = [4, 14]

/** Logs in, and keeps the token for later requests. Rejects with ApiError. */
export async function logIn(name: string, password: string): Promise<void> {
  token = null
  const answer = await post<{ token: string }>('v3/auth/authenticate', { name, password })
  token = answer.token
}

/** Sends a request to the node, and returns its parsed response. Rejects with ApiError. */
export async function post<Answer>(
  path: string,
  fields: Readonly<Record<string, unknown>> = {},
  signal?: AbortSignal,
): Promise<Answer> {
  const response = await send(path, fields, signal)
  return response.json()
}

/** Resolves with the response before its body has arrived. Rejects with ApiError. */
export async function send(
  path: string,
  fields: Readonly<Record<string, unknown>>,
  signal?: AbortSignal,
): Promise<Response> {
  const response = await fetch(`dashboard/${path}`, {
    method: 'POST',
    headers: {
      'Content-Type': 'application/json',
      'X-Quorate-Dashboard': KEY,
      ...(token === null ? {} : { Authorization: token }),
    },
    body: JSON.stringify(fields),
    ...(signal === undefined ? {} : { signal }),
  }).catch((error: Error) => {
    if (error.name === 'AbortError') throw error
    throw new ApiError(`the ${KEY === '1' ? 'node' : 'command'} does not respond`, UNAVAILABLE)
  })
  if (response.ok) return response
  const { message, code } = await response.json().catch(() => ({}))
  throw new ApiError(message ?? `HTTP status ${response.status}`, code ?? UNAVAILABLE)
}

export function isOutcomeUnknown(error: unknown): boolean {
  return error instanceof ApiError && UNCERTAIN_CODES.includes(error.code)
}

/** Describes a failed save. Saving again is safe, because a save compares the revision. */
export function saveErrorMessage(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return isOutcomeUnknown(error)
    ? `The save may or may not have succeeded (${message}). Save again to find out.`
    : `Not saved: ${message}.`
}
