// A client of one API server, through `kubectl proxy`, which has the right certificate.
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 60_000
const PATCH = 'application/strategic-merge-patch+json'
export const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'

export class Api {
  #url
  #proxy

  constructor({ folder }, port, programs) {
    const config = join(folder, 'super-admin.conf')
    this.#url = `http://127.0.0.1:${port}`
    const args = ['proxy', `--kubeconfig=${config}`, `--port=${port}`]
    this.#proxy = spawn(join(programs, 'kubectl'), args, { stdio: 'ignore' })
  }

  close() {
    this.#proxy.kill()
  }

  get(path) {
    return this.#call('GET', path)
  }

  create(path, object) {
    return this.#call('POST', path, object)
  }

  patch(path, changes) {
    return this.#call('PATCH', path, changes)
  }

  delete(path, options) {
    return this.#call('DELETE', path, options)
  }

  /**
   * Calls `handle(object, type)` for each object at `path` and each change, until the process ends. After an error it
   * lists all objects again, as an informer does.
   */
  async follow(path, handle) {
    for (;;) {
      try {
        const { items, metadata } = await this.get(path)
        for (const object of items) await handle(object, 'ADDED')
        for await (const { type, object } of this.watch(path, metadata.resourceVersion))
          await handle(object, type)
      } catch {
        await sleep(1000)
      }
    }
  }

  /**
   * Yields the changes at `path` after `version`, as client-go's informers get them: a watch that ends is opened again
   * from the last version. Throws when the API server cannot go on from there.
   */
  async *watch(path, version, signal = null) {
    let from = version
    while (!signal?.aborted) {
      const url = `${this.#url}${path}?watch=1&allowWatchBookmarks=true&resourceVersion=${from}`
      try {
        const { body } = await fetch(url, { signal })
        for await (const line of linesOf(body)) {
          const { type, object } = JSON.parse(line)
          if (type === 'ERROR' || type === undefined) throw new WatchError(line)
          from = object.metadata.resourceVersion
          if (type !== 'BOOKMARK') yield { type, object }
        }
      } catch (error) {
        if (signal?.aborted) return
        if (error instanceof WatchError) throw error
        await sleep(200)
      }
    }
  }

  async #call(method, path, object) {
    const answer = await fetch(`${this.#url}${path}`, {
      method,
      headers: { 'content-type': method === 'PATCH' ? PATCH : 'application/json' },
      body: object && JSON.stringify(object),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    const text = await answer.text()
    if (answer.ok) return JSON.parse(text)
    throw Object.assign(new Error(`${method} ${path}: ${answer.status} ${text.slice(0, 500)}`), {
      status: answer.status,
    })
  }
}

class WatchError extends Error {}

async function* linesOf(body) {
  let rest = ''
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n')
    rest = lines.pop()
    yield* lines
  }
}
