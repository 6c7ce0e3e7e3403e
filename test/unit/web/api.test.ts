/** The timeout of the dashboard's requests. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { NO_RESPONSE, post } from '../../../web/dashboard/api.js'

vi.hoisted(() => vi.stubGlobal('location', { search: '' }))
beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Responds with each chunk at its time in seconds. */
function respondWith(chunks: Readonly<Record<number, string>>): void {
  vi.stubGlobal('fetch', async (_url: string, { signal }: { signal: AbortSignal }) => {
    const body = new ReadableStream<Uint8Array>({
      start(output) {
        const timers = Object.entries(chunks).map(([seconds, text], at, all) =>
          setTimeout(() => {
            output.enqueue(new TextEncoder().encode(text))
            if (at === all.length - 1) output.close()
          }, 1_000 * Number(seconds)),
        )
        signal.addEventListener('abort', () => {
          for (const timer of timers) clearTimeout(timer)
          output.error(signal.reason)
        })
      },
    })
    return new Response(body)
  })
}

it.each([
  ['outlasts a response that keeps arriving', 0, { 7: '[1', 14: ',2', 21: ']' }, [1, 2]],
  ['ends a response that stalls', 0, { 1: '[1', 10: ']' }, NO_RESPONSE],
  ['ends a small request without a response', 0, { 9: '[]' }, NO_RESPONSE],
  ['leaves time to send a large request', 1_000_000, { 30: '[]' }, []],
])('the timeout %s', async (_title, bytes, chunks, expected) => {
  respondWith(chunks)
  const outcome = post('row', { text: 'x'.repeat(bytes) }).catch((error: Error) => error.message)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(await outcome).toEqual(expected)
})
