/** Parses the location of an object store: a directory, or `s3://BUCKET/PREFIX`. */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { NodeError, USAGE } from '../../replica/errors.js'

/** The credentials for a bucket. The credential providers of the AWS SDK return this shape. */
export interface Credentials {
  /** The id of the access key, as in AWS_ACCESS_KEY_ID. */
  readonly accessKeyId: string
  /** The secret of the access key, as in AWS_SECRET_ACCESS_KEY. */
  readonly secretAccessKey: string
  /** The session token of temporary credentials, as in AWS_SESSION_TOKEN. */
  readonly sessionToken?: string | undefined
}

export interface BucketLocation {
  readonly type: 'Bucket'
  /** The `s3://` URL without its query parameters. */
  readonly url: string
  readonly bucket: string
  /** The key prefix, without a slash at either end. */
  readonly prefix: string
  readonly region: string
  /** The bucket's HTTP URL. An object's URL appends a slash and its key. */
  readonly address: string
}

export type Location = BucketLocation | { readonly type: 'Folder'; readonly url: string }

type Environment = Readonly<Record<string, string | undefined>>

const PARAMETERS = ['endpoint', 'region', 'style']
/** An S3 key has at most 1,024 bytes, which must also fit the archive's object names. */
const PREFIX_BYTES_MAX = 512

export function isUrl(text: string): boolean {
  return /^[a-z][a-z0-9+]+:\//i.test(text)
}

/** Makes a path absolute, since the working directory may change. */
export function absolute(text: string): string {
  return isUrl(text) ? text : resolve(text)
}

/**
 * Parses a directory or bucket location. `what` names the setting in errors. Throws NodeError,
 * which never repeats a password from the URL.
 */
export function locationOf(text: string, what: string, env: Environment = process.env): Location {
  const refusal = (why: string) => new NodeError(USAGE, `${what}: ${why}`)
  if (/^file:\/\/\//i.test(text)) return { type: 'Folder', url: resolve(fileURLToPath(text)) }
  if (/^~[/\\]/.test(text)) throw refusal('~ is expanded only by a shell: use the full path')
  if (!isUrl(text)) return { type: 'Folder', url: resolve(text) }
  if (/^[^/]*\/\/[^/?]*:[^?]*@/.test(text))
    throw refusal('credentials belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, not in a URL')
  const [, bucket, path = '', query = ''] = /^s3:\/\/([^/?]*)([^?]*)(?:\?(.*))?$/i.exec(text) ?? []
  if (bucket === undefined)
    throw refusal(
      'expected a folder or s3://BUCKET/PREFIX; for a server other than AWS, add ?endpoint=https://HOST',
    )
  if (!/^[a-z0-9][\w.-]{1,253}[a-z0-9]$/i.test(bucket))
    throw refusal('expected the name of a bucket after s3://; a server goes into ?endpoint=')
  const parts = path.split('/').filter((part) => part !== '')
  const prefix = parts.join('/')
  if (parts.some((part) => /^\.\.?$|\p{Cc}/u.test(part)))
    throw refusal('a prefix cannot have . or .. as a part, or a control character')
  if (Buffer.byteLength(prefix) > PREFIX_BYTES_MAX)
    throw refusal(`a prefix has at most ${PREFIX_BYTES_MAX} bytes`)
  const given = new URLSearchParams(query)
  if ([...given.keys()].some((name) => !PARAMETERS.includes(name)))
    throw refusal(`the URL of a bucket has only the parameters ${PARAMETERS.join(', ')}`)
  const region = given.get('region') || env.AWS_REGION || env.AWS_DEFAULT_REGION || 'us-east-1'
  if (!/^[\w-]{1,63}$/.test(region)) throw refusal('expected a region such as eu-west-1')
  const own = given.get('endpoint') || env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL
  const domain = region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'
  const endpoint = endpointOf(own || `https://s3.${region}.${domain}`)
  if (endpoint === null)
    throw refusal('expected an endpoint such as https://HOST or http://HOST:9000, without a user')
  // Use path style for a bucket name with a dot, which a certificate for *.HOST does not cover.
  const style = given.get('style') ?? (own || !/^[a-z0-9-]+$/.test(bucket) ? 'path' : 'host')
  if (style !== 'path' && style !== 'host') throw refusal('expected style=path or style=host')
  const { protocol, host, pathname } = endpoint
  const base = pathname.replace(/\/+$/, '')
  const address =
    style === 'path'
      ? `${protocol}//${host}${base}/${bucket}`
      : `${protocol}//${bucket}.${host}${base}`
  if (!URL.canParse(address)) throw refusal('style=host needs an endpoint with a name')
  const url = `s3://${[bucket, ...parts].join('/')}`
  return { type: 'Bucket', url, bucket, prefix, region, address }
}

/** Splits a location into its parent and an object name. Returns null for a bucket's root. */
export function parentOf(location: BucketLocation): [BucketLocation, string] | null {
  const parts = location.prefix.split('/')
  const name = parts.pop()
  if (!name) return null
  const url = location.url.slice(0, -name.length - 1)
  return [{ ...location, url, prefix: parts.join('/') }, name]
}

function endpointOf(text: string): URL | null {
  if (!/^https?:\/\//i.test(text) || !URL.canParse(text)) return null
  const url = new URL(text)
  return url.username + url.password + url.search === '' ? url : null
}
