/** Converts strings into valid HTTP/2 header values. */

/** Keeps a status text within our client's limit for headers, even if all of it is escaped. */
export const MESSAGE_CHARS_MAX = 2_048

/** Replaces characters that are invalid in a header by `?`. Keys ending in `-bin` hold base64. */
export function headerText(key: string, value: string): string {
  if (key.endsWith('-bin')) return Buffer.from(value, 'base64').toString('base64')
  return value.replace(/[^ -~]/g, '?').trim()
}

/** Percent-encodes a text for `grpc-message`, replacing unencodable unpaired surrogates. */
export function statusText(message: string): string {
  const whole = message
    .slice(0, MESSAGE_CHARS_MAX)
    .replace(/[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g, '\ufffd')
  return encodeURI(whole)
}
