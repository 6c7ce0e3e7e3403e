// What a machine of `defineMachine` costs as its state grows: a command, the steps of a snapshot, and a restore.
//
//   npm run build && node bench/machine.mjs [megabytes] [bytes-per-value] [rounds]
//
// It compares a state of 1 MB with one of 100 MB by default, in alternating rounds. Each command reads and rewrites a
// random key. The machines run inside their sessions as on a node, but without a log or a network.
import { SUPPORTED_FEATURES } from '../dist/consensus/features.js'
import { defineMachine, stateMap } from '../dist/define/index.js'
import { isolateMachine } from '../dist/machine/isolated.js'
import { MACHINE_LIMITS } from '../dist/machine/limits.js'
import { SessionMachine } from '../dist/machine/machine.js'
import { copyForApplication } from '../dist/rpc/program-bytes.js'

const [megabytes = 100, valueBytes = 200, rounds = 9] = process.argv.slice(2).map(Number)
const COMMANDS_PER_ROUND = 10_000
const COMMANDS_PER_STEP = 20

const keyOf = (number) => `item-${String(number).padStart(9, '0')}`
const shop = defineMachine({
  name: 'shop',
  state: { items: stateMap() },
  commands: {
    fill({ items }, from, to) {
      for (let at = from; at < to; at++)
        items.set(keyOf(at), { sold: 0, text: String(at).padEnd(valueBytes - 38, '.') })
    },
    sell({ items }, key) {
      const item = items.get(key)
      items.set(key, { ...item, sold: item.sold + 1 })
      return item.sold + 1
    },
  },
})

const newMachine = () =>
  new SessionMachine(
    isolateMachine(shop.create(), copyForApplication),
    MACHINE_LIMITS,
    SUPPORTED_FEATURES,
  )

function filled(size) {
  const machine = newMachine()
  const keys = Math.ceil((size * 1e6) / valueBytes)
  let seq = 0
  const send = (command, session = 1) => {
    const request = { session, seq: ++seq, ackedThrough: seq - 1, command }
    return machine.applyEntry({ index: seq, time: 0, requests: [request] })[0]
  }
  const apply = (command) => {
    const result = Buffer.from(send(command).subarray(1)).toString()
    if (!result.startsWith('ok')) throw new Error(`a command has failed: ${result}`)
  }
  send(new Uint8Array(0), 0)
  for (let at = 0; at < keys; at += 1_000)
    apply(shop.operation('fill', at, Math.min(keys, at + 1_000)).bytes)
  const sales = (length) =>
    Array.from(
      { length },
      () => shop.operation('sell', keyOf(Math.floor(Math.random() * keys))).bytes,
    )
  return { machine, apply, sales }
}

/** Returns the CPU time in ms, which includes the garbage collector's threads. */
function cpuMs(work) {
  const before = process.cpuUsage()
  work()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1e3
}

const quantile = (values, share) =>
  values.toSorted((a, b) => a - b)[Math.floor(share * (values.length - 1))]

function commandMicros({ apply, sales }) {
  const commands = sales(COMMANDS_PER_ROUND)
  return (1e3 * cpuMs(() => commands.forEach(apply))) / commands.length
}

const [small, large] = [filled(1), filled(megabytes)]
const pairs = Array.from({ length: rounds + 1 }, () => [small, large].map(commandMicros)).slice(1)
const median = (of) => quantile(pairs.map(of), 0.5)
console.log(
  `command: ${median(([one]) => one).toFixed(1)} µs of CPU at 1 MB, ${median(([, one]) => one).toFixed(1)} µs at ${megabytes} MB, ratio ${median(([a, b]) => b / a).toFixed(2)} (aim: at most 1.5)`,
)

const hash = large.machine.hash()
const [pieces, stepsMs, stepsCpuMs] = [[], [], []]
for (let snapshot, step; ;) {
  const began = performance.now()
  const pull = () => {
    snapshot ??= large.machine.snapshot()
    step = snapshot.next()
  }
  stepsCpuMs.push(cpuMs(pull))
  stepsMs.push(performance.now() - began)
  if (step.done) break
  pieces.push(new Uint8Array(step.value))
  large.sales(COMMANDS_PER_STEP).forEach(large.apply)
}
const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0)
const stepMs = (share) => quantile(stepsMs, share).toFixed(1)
console.log(
  `snapshot: ${(bytes / 1e6).toFixed(0)} MB in ${stepsMs.length} steps, median ${stepMs(0.5)} ms, longest ${stepMs(1)} ms (aim: at most 20), most CPU ${quantile(stepsCpuMs, 1).toFixed(1)} ms`,
)

const restored = newMachine()
console.log(`restore: ${cpuMs(() => restored.restore(pieces)).toFixed(0)} ms of CPU`)
if (restored.hash() !== hash) throw new Error('the restored state differs from the saved one')
