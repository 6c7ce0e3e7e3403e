// Runs seeds of the simulator in each of its modes, after a build.
//
//     node scripts/seeds.mjs --sample [MODE...]           a few fixed seeds, for .ci/run
//     node scripts/seeds.mjs [--first-seed N] [MODE...]   many seeds, new ones by default, for .ci/long
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { MODES } from '../dist/self-test/modes.js'

/** The seeds of the sample and of a long run. Modes with `-members` are a part of those without. */
const COUNTS = {
  raft: [25, 3_000],
  'raft-small': [5, 200],
  'raft-etcd': [5, 150],
  'raft-etcd-small': [5, 300],
  'raft-stalls': [3, 150],
  'raft-nodes': [10, 300],
  'raft-first-start': [5, 60],
  'raft-auto-join': [10, 300],
  'raft-moves': [4, 1_000],
  'raft-archive': [3, 500],
  'raft-writers': [3, 500],
  'raft-restores': [3, 500],
  'raft-tables': [3, 400],
  'raft-progress': [2, 200],
  'raft-reads': [5, 1_000],
  'raft-watches': [3, 300],
  'raft-deploys': [5, 100],
  'raft-costly-reads': [3, 200],
  'raft-overload': [2, 200],
  pbft: [15, 2_000],
  'pbft-small': [5, 200],
  'pbft-etcd': [5, 60],
  'pbft-clocks': [2, 900],
  'pbft-slow-links': [0, 100],
  'pbft-nodes': [4, 40],
  'pbft-archive': [1, 100],
  'pbft-restores': [1, 100],
  'pbft-tables': [1, 100],
  'pbft-progress': [0, 40],
  'pbft-votes': [3, 100],
  'pbft-adversary': [2, 300],
  'pbft-deploys': [2, 30],
  'pbft-overload': [1, 200],
  'pbft-cpu-overload': [1, 40],
  'pbft-costly-reads': [2, 100],
  'pbft-starvation': [2, 300],
}
const PROGRAM = resolve(import.meta.dirname, '../dist/cli/main.js')

const { values, positionals } = parseArgs({
  options: { sample: { type: 'boolean' }, 'first-seed': { type: 'string' } },
  allowPositionals: true,
})
const first = Number(values['first-seed'] ?? (values.sample ? 1 : randomInt(1, 1e9)))
const hasSeeds = (name) => COUNTS[name][values.sample ? 0 : 1] > 0
const names = positionals.length > 0 ? positionals : Object.keys(COUNTS).filter(hasSeeds)
if (!Number.isSafeInteger(first) || names.some((name) => !Object.hasOwn(COUNTS, name))) {
  console.error(`expected --sample or --first-seed N, and some of ${Object.keys(COUNTS).join(' ')}`)
  process.exit(2)
}

// A process takes seconds to warm up, which is much of a sample. So each core takes whole modes of it.
const waiting = [...names]
const failed = []
await Promise.all(Array.from({ length: values.sample ? availableParallelism() : 1 }, runWaiting))
if (failed.length > 0) console.log(`failed: ${failed.join(' ')}`)
console.log(`seeds: ${names.length - failed.length} passed, ${failed.length} failed`)
process.exitCode = failed.length === 0 ? 0 : 1

async function runWaiting() {
  for (let name = waiting.shift(); name !== undefined; name = waiting.shift())
    if (!(await passes(name))) failed.push(name)
}

async function passes(name) {
  const last = first + COUNTS[name][values.sample ? 0 : 1] - 1
  const args = ['sim', ...flagsOf(MODES[name]), '--seeds', `${first}..${last}`]
  if (values.sample) args.push('--jobs', '1')
  const child = spawn(process.execPath, [PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [stdout, [status]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  console.log(`quorate ${args.join(' ')}\n${stdout}`)
  return status === 0 && (values.sample || !/^checks rarely applied:/m.test(stdout))
}

function flagsOf(mode) {
  const { protocol, forMs, machine, faults, smallLimits, wholeNodes, tables, progress } = mode
  return [
    ...['--protocol', protocol, '--for', `${forMs / 1000}s`],
    ...(machine === 'ledger' ? [] : ['--machine', machine]),
    ...(faults === null ? [] : ['--faults', faults.join()]),
    ...(smallLimits ? ['--small-limits'] : []),
    ...(wholeNodes ? ['--whole-nodes'] : []),
    ...(tables ? ['--tables'] : []),
    ...(progress ? ['--progress'] : []),
    ...(mode.reads ? ['--reads'] : []),
  ]
}
