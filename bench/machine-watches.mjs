// How long a turn of the event loop takes while a node of a defined machine serves many watches.
//
//   npm run build && node bench/machine-watches.mjs [watches] [seconds]
//
// One node runs in this process, and 16 callers write without a pause. Each watch lists the newest 20 of 1,000 entries,
// so every command changes every result, and its consumer serializes each one. The first round has no watches.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'quorate'
import { defineMachine, stateMap } from 'quorate/machine'

const [watches = 1_000, seconds = 10] = process.argv.slice(2).map(Number)
const keyOf = (number) => String(number).padStart(12, '0')
const trail = defineMachine({
  name: 'trail',
  state: { lines: stateMap() },
  commands: {
    add({ lines }, number) {
      lines.set(keyOf(number), { number, text: 'something has happened' })
      lines.delete(keyOf(number - 1_000))
    },
  },
})

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-watches-'))
const machine = trail.create()
const node = await createNode({ dataDir, machine })
const { add } = trail.connect(node, { timeoutMs: 60_000 })
let sent = 0
while (sent < 1_000) await add(sent++)

for (const count of [0, watches]) {
  const stop = new AbortController()
  const { signal } = stop
  const [delays, before] = [monitorEventLoopDelay({ resolution: 1 }), sent]
  let results = 0
  const watch = async () => {
    const read = ({ lines }) => lines.values({ reverse: true, limit: 20 })
    for await (const lines of machine.watch(read, { signal }))
      if (JSON.stringify(lines) !== '') results++
  }
  const write = async () => {
    while (!signal.aborted) await add(sent++)
  }
  delays.enable()
  await sleep(10)
  const loops = [...Array.from({ length: count }, watch), ...Array.from({ length: 16 }, write)]
  await sleep(1_000 * seconds)
  stop.abort()
  await Promise.all(loops)
  delays.disable()
  const [p99, max] = [delays.percentile(99), delays.max].map((ns) => (ns / 1e6).toFixed(1))
  const [commands, shown] = [sent - before, results].map((total) => Math.round(total / seconds))
  console.log(
    `${count} watches: ${commands} commands and ${shown} results a second; a turn takes ${p99} ms at p99, and at most ${max} ms`,
  )
}
await node.close()
rmSync(dataDir, { recursive: true })
