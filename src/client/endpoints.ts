/** Parses endpoints: `host:port` or a URL, or several separated by commas. */
import { invalid } from './arguments.js'
import { ClientError } from './errors.js'

const SECURE = 'https://'

export interface Endpoint {
  readonly host: string
  readonly port: number
  /** Set if the endpoint uses TLS. */
  readonly secure?: true
}

/**
 * Returns null if the text is invalid. IPv6 is written `[::1]:2379`. `secure`: endpoints without a
 * scheme use TLS.
 */
export function parseEndpoint(text: string, secure = false): Endpoint | null {
  const [, scheme, bare = ''] = /^(?:(https?):\/\/)?(.*?)\/?$/i.exec(text.trim()) ?? []
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9._-]+)):([0-9]{1,5})$/.exec(bare)
  if (match === null) return null
  const host = match[1] ?? match[2]
  const port = Number(match[3])
  if (host === undefined || port < 1 || port > 65_535) return null
  const isSecure = scheme === undefined ? secure : scheme.toLowerCase() === 'https'
  return { host, port, ...(isSecure ? { secure: true } : {}) }
}

/** Formats an endpoint as `host:port` or `https://host:port`. The inverse of `parseEndpoint`. */
export function formatEndpoint(endpoint: Endpoint): string {
  const host = endpoint.host.includes(':') ? `[${endpoint.host}]` : endpoint.host
  return `${endpoint.secure === true ? SECURE : ''}${host}:${endpoint.port}`
}

export function isSocket(endpoint: string): boolean {
  return /^unixs?:\/\/./.test(endpoint)
}

function isSecure(endpoint: string): boolean {
  return endpoint.startsWith(SECURE) || endpoint.startsWith('unixs://')
}

/** Returns `host:port` or `https://host:port`. Throws ClientError (InvalidRequest) if invalid. */
export function endpointOf(text: string, secure = false): string {
  if (isSocket(text)) return text
  const endpoint = parseEndpoint(text, secure)
  if (endpoint === null)
    throw new ClientError('InvalidRequest', `not an endpoint (host:port): ${text}`)
  return formatEndpoint(endpoint)
}

/**
 * Whether a client may follow a node's hint to this endpoint. A TLS client must not switch to
 * plaintext, which would expose its data, and a plaintext client has no certificates for TLS. A
 * remote node must not redirect the client to a local Unix socket.
 */
export function mayFollowHint(endpoints: readonly string[], hint: string): boolean {
  return endpoints.some(
    (one) => isSecure(one) === isSecure(hint) && (isSocket(one) || !isSocket(hint)),
  )
}

/**
 * Returns the endpoints without duplicates, or the first invalid part. A Unix socket is
 * `unix://PATH`, or `unixs://PATH` with TLS.
 */
export function parseEndpoints(
  texts: readonly string[],
  secure = false,
): { readonly endpoints: readonly string[] } | { readonly bad: string } {
  const endpoints = new Set<string>()
  for (const text of texts.flatMap((one) => one.split(','))) {
    if (text.trim() === '') continue
    const endpoint = parseEndpoint(text, secure)
    if (endpoint === null && !isSocket(text.trim())) return { bad: text.trim() }
    endpoints.add(endpoint === null ? text.trim() : formatEndpoint(endpoint))
  }
  return { endpoints: [...endpoints] }
}

/** Validates and normalizes the `endpoints` option. Throws ClientError (InvalidRequest). */
export function givenEndpoints(texts: readonly string[], secure: boolean): readonly string[] {
  if (!Array.isArray(texts)) throw invalid('endpoints', "a list such as ['127.0.0.1:2379']", texts)
  const parsed = parseEndpoints(texts.map(String), secure)
  if ('bad' in parsed)
    throw new ClientError('InvalidRequest', `not an endpoint (host:port): ${parsed.bad}`)
  if (parsed.endpoints.length === 0)
    throw new ClientError('InvalidRequest', 'a client needs at least one endpoint')
  return parsed.endpoints
}

/** The placeholder endpoint of an embedded node's own client (`node.client`). Never resolved. */
export const OWN_NODE = 'this-node:2379'
/** The placeholder endpoint of the gateway that runs inside a CLI command. */
export const OWN_GATEWAY = 'own-gateway:2379'

export function displayEndpoint(endpoint: string): string {
  if (endpoint === OWN_GATEWAY) return 'the replicas'
  return endpoint === OWN_NODE ? 'this node' : endpoint
}
