// A server of S3 on loopback, for the suite and the bench. It calls nobody, and nothing here knows another endpoint.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Body, S3 } from '../../../dist/node/archive/s3.js'
import { locationOf } from '../../../dist/node/rules/location.js'
import { onPath } from '../../../scripts/on-path.mjs'
import { install } from '../kubernetes/launch.mjs'

export const KEYS = { accessKeyId: 'quorate-test', secretAccessKey: 'a secret/of+the=test' }
export const DOMAIN = 's3.localhost'

/** Replaces AWS's variables of this process, which its children inherit. `close` removes all files. */
export async function startMinio() {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
  const root = mkdtempSync(join(tmpdir(), 'quorate-s3-'))
  const program =
    onPath('minio') ?? join(install({ 'minio-server': ['minio'] }, join(root, 'programs')), 'minio')
  const probe = await listening(createServer())
  const { port } = probe.address()
  await once(probe.close(), 'close')
  const env = {
    HOME: root,
    MINIO_ROOT_USER: KEYS.accessKeyId,
    MINIO_ROOT_PASSWORD: KEYS.secretAccessKey,
    MINIO_DOMAIN: DOMAIN,
    MINIO_UPDATE: 'off',
    MINIO_CALLHOME_ENABLE: 'off',
    MINIO_BROWSER: 'off',
  }
  const args = ['server', '--quiet', '--address', `127.0.0.1:${port}`, join(root, 'data')]
  const child = spawn(program, args, { env, stdio: ['ignore', 'ignore', 'inherit'] })
  const remove = () => {
    child.kill('SIGKILL')
    rmSync(root, { recursive: true, force: true, maxRetries: 5 })
  }
  process.once('exit', remove)
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  Object.assign(process.env, {
    AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
  })
  const s3 = new S3(locationOf('s3://bucket', 'the bucket'), {})
  for (const until = Date.now() + 120_000; ; await sleep(200)) {
    const request = { method: 'PUT', body: new Body(), accepts: 'BucketAlreadyOwnedByYou' }
    const error = await s3.send(request).then(
      () => null,
      (why) => why,
    )
    if (error === null) break
    if (Date.now() > until || child.exitCode !== null) throw error
  }
  return { root, port, s3, close: remove }
}

/** A way to the server that can be cut. */
export async function gateTo(port) {
  const sockets = new Set()
  let isOpen = true
  const server = await listening(
    createServer((near) => {
      if (!isOpen) return near.destroy()
      const far = connect(port, '127.0.0.1')
      for (const [from, to] of [
        [near, far],
        [far, near],
      ]) {
        sockets.add(from)
        from.setNoDelay().pipe(to)
        from.on('error', () => {}).on('close', () => sockets.delete(from) && to.destroy())
      }
    }),
  )
  server.unref()
  return {
    endpoint: `http://127.0.0.1:${server.address().port}`,
    set(open) {
      isOpen = open
      if (!open) for (const socket of sockets) socket.destroy()
    },
  }
}

async function listening(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}
