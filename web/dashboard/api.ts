/** Requests to the node that served the page. Each has a timeout. */

/** The auth token of the logged-in user. It lives only in memory, so a reload logs out. */
let token: string | null = null

/** The access key from the URL that `quorate tables dashboard` prints. */
const KEY = encodeURIComponent(new URLSearchParams(location.search).get('key') ?? '1')
/** Longer than the node's own timeout of 5 s, so that the node can report a cause. */
const TIMEOUT_MS = 8_000

export const NO_RESPONSE = `the ${KEY === '1' ? 'node' : 'command'} does not respond`

export class ApiError extends Error {
  /** The gRPC status code. */
  readonly code: number

  constructor(message: string, code: number) {
    super(message)
    this.code = code
  }
}

const UNAVAILABLE = 14
/**
 * CANCELLED, UNKNOWN, DEADLINE_EXCEEDED, INTERNAL and UNAVAILABLE: the write may have been executed.
 */
const UNCERTAIN_CODES = [1, 2, 4, 13, UNAVAILABLE]

/** Logs in, and keeps the token for later requests. Rejects with ApiError. */
export async function logIn(name: string, password: string): Promise<void> {
  token = null
  const answer = await post<{ token: string }>('v3/auth/authenticate', { name, password })
  token = answer.token
}

export function logOut(): void {
  token = null
}

export function isLoggedIn(): boolean {
  return token !== null
}

export interface RequestOptions {
  readonly signal?: AbortSignal | undefined
  /** Includes the time for the response's body. */
  readonly timeoutMs?: number
}

/** Sends a request to the node, and returns its parsed response. Rejects with ApiError. */
export async function post<Answer>(
  path: string,
  fields: Readonly<Record<string, unknown>> = {},
  { signal, timeoutMs = TIMEOUT_MS }: RequestOptions = {},
): Promise<Answer> {
  const timeout = AbortSignal.timeout(timeoutMs)
  const noResponse = (): never => {
    throw new ApiError(NO_RESPONSE, UNAVAILABLE)
  }
  const response = await fetch(`dashboard/${path}`, {
    method: 'POST',
    headers: {
      'Content-Type': 'application/json',
      'X-Quorate-Dashboard': KEY,
      ...(token === null ? {} : { Authorization: token }),
    },
    body: JSON.stringify(fields),
    signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
  }).catch(noResponse)
  if (response.ok) return response.json().catch(noResponse)
  const { message, code } = await response.json().catch(() => ({}))
  throw new ApiError(message ?? `HTTP status ${response.status}`, code ?? UNAVAILABLE)
}

export function isOutcomeUnknown(error: unknown): boolean {
  return error instanceof ApiError && UNCERTAIN_CODES.includes(error.code)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
