// Config maps are written through one API server while something happens, and watched through another.
import { setTimeout as sleep } from 'node:timers/promises'
import { CONFIG_MAPS } from './api.mjs'
import { until } from './until.mjs'

const WRITERS = 4
const PAUSE_MS = 10
/** So many writes begin the test, and as many follow the disturbance. */
const WRITES_MIN = 20

/** Returns which acknowledged writes were lost, which were reported again, and how often writers got which error. */
export async function writeDuring(name, [writing, watching], disturb) {
  const written = []
  const errors = {}
  const reported = []
  const end = new AbortController()
  const { metadata } = await watching.get(CONFIG_MAPS)
  const changes = watching.watch(CONFIG_MAPS, metadata.resourceVersion, end.signal)
  const watched = (async () => {
    for await (const { object } of changes) reported.push(object.metadata.name)
  })()
  try {
    const stop = new AbortController()
    const writers = Array.from({ length: WRITERS }, (_, i) =>
      write({ api: writing, name: `${name}-${i}`, written, errors, signal: stop.signal }),
    )
    try {
      await until('the first writes', () => written.length > WRITES_MIN)
      await disturb()
      const { length } = written
      await until('writes afterwards', () => written.length > length + WRITES_MIN)
    } finally {
      stop.abort()
      await Promise.all(writers)
    }
    const { items } = await watching.get(CONFIG_MAPS)
    const stored = new Set(items.map(({ metadata }) => metadata.name))
    const lost = written.filter((one) => !stored.has(one))
    await until('the watch has reported all writes', () => {
      const known = new Set(reported)
      return written.every((one) => known.has(one) || !stored.has(one))
    })
    return { lost, repeated: reported.filter((one, i) => reported.indexOf(one) !== i), errors }
  } finally {
    end.abort()
    await watched
  }
}

async function write({ api, name, written, errors, signal }) {
  for (let i = 0; !signal.aborted; i++) {
    try {
      await api.create(CONFIG_MAPS, { metadata: { name: `${name}-${i}` } })
      written.push(`${name}-${i}`)
    } catch ({ message }) {
      errors[message] = (errors[message] ?? 0) + 1
    }
    await sleep(PAUSE_MS)
  }
}
