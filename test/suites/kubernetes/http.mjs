import http from 'node:http'
import https from 'node:https'

/** A GET on a new connection. Like a kubelet it does not check the certificate. */
export async function answerTo({ scheme, host, port, path, headers }, timeoutMs = 15_000) {
  const { get } = scheme === 'HTTPS' ? https : http
  const signal = AbortSignal.timeout(timeoutMs)
  const request = { host, port, path, headers, signal, agent: false, rejectUnauthorized: false }
  const answer = await new Promise((done, failed) => get(request, done).on('error', failed))
  return { status: answer.statusCode, text: (await answer.toArray()).join('') }
}
