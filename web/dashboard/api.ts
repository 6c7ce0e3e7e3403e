/** Requests to the node that served the page. Each has a timeout. */

/** The auth token of the logged-in user. It lives only in memory, so a reload logs out. */
let token: string | null = null

/** The access key from the URL that `quorate tables dashboard` prints. */
const KEY = encodeURIComponent(new URLSearchParams(location.search).get('key') ?? '1')
/** Longer than the node's own timeout of 5 s, so that the node can report a cause. */
const TIMEOUT_MS = 8_000
/** `fetch` reports no upload progress, so a request gets the time to be sent at this rate. */
const UPLOAD_BYTES_PER_MS_MIN = 20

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
  /** The longest silence. A large response may take longer, as long as data keeps arriving. */
  readonly timeoutMs?: number
}

/** Sends a request to the node, and returns its parsed response. Rejects with ApiError. */
export async function post<Answer>(
  path: string,
  fields: Readonly<Record<string, unknown>> = {},
  { signal, timeoutMs = TIMEOUT_MS }: RequestOptions = {},
): Promise<Answer> {
  const body = JSON.stringify(fields)
  const timeout = new AbortController()
  let timer: ReturnType<typeof setTimeout> | undefined
  const restartTimer = (ms = timeoutMs) => {
    clearTimeout(timer)
    timer = setTimeout(() => timeout.abort(), ms)
  }
  const noResponse = (): never => {
    throw new ApiError(NO_RESPONSE, UNAVAILABLE)
  }
  restartTimer(timeoutMs + body.length / UPLOAD_BYTES_PER_MS_MIN)
  try {
    const response = await fetch(`dashboard/${path}`, {
      method: 'POST',
      headers: {
        'Content-Type': 'application/json',
        'X-Quorate-Dashboard': KEY,
        ...(token === null ? {} : { Authorization: token }),
      },
      body,
      signal: signal === undefined ? timeout.signal : AbortSignal.any([signal, timeout.signal]),
    }).catch(noResponse)
    const reading = readJson(response, restartTimer)
    if (response.ok) return await reading.catch(noResponse)
    const { message, code } = await reading.catch(() => ({}))
    throw new ApiError(message ?? `HTTP status ${response.status}`, code ?? UNAVAILABLE)
  } finally {
    clearTimeout(timer)
  }
}

function readJson({ body }: Response, onChunk: () => void) {
  const watched = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, output) {
      onChunk()
      output.enqueue(chunk)
    },
  })
  return new Response(body?.pipeThrough(watched)).json()
}

export function isOutcomeUnknown(error: unknown): boolean {
  return error instanceof ApiError && UNCERTAIN_CODES.includes(error.code)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
