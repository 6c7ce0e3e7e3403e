// `node test/worlds/mutants.mjs [--protocol pbft] [--only NAME] [--states N]`: plants bugs in a copy of the
// sources, and reports which world finds each, after how many states, and how short its trace is, with and without
// the check of sent messages.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { PBFT_MUTANTS } from './pbft-mutants.mjs'
import { asOne, withTree } from './planting.mjs'

/** Raft bugs by name, from test/mutants: the world that should find each. */
const WANTED = {
  'votes-twice-in-a-term': 'repeats',
  'vote-not-persisted': 'restarts',
  'vote-lost-at-restart': 'restarts',
  'vote-reply-before-the-disk': 'restarts',
  'vote-request-before-own-vote-is-durable': 'restarts',
  'term-not-persisted': 'restarts',
  'vote-reply-of-an-older-term': 'elections',
  'vote-without-log-comparison': 'entry',
  'log-compared-in-the-pre-vote-only': 'entry',
  'commits-by-counting-an-old-term': 'figure-8',
  'ack-before-the-disk': 'entry',
  'leader-counts-itself-before-the-disk': 'entry',
  'append-truncates-without-a-conflict': 'entry',
  'empty-append-truncates': 'entry',
  'previous-term-not-compared': 'split',
  'commit-beyond-the-last-new-entry': 'split',
  'acks-its-whole-log': 'split',
  'append-keeps-a-conflict': 'split',
  'sync-vouches-for-rewritten-entries': 'figure-8',
}

const { values } = parseArgs({
  options: {
    protocol: { type: 'string', default: 'raft' },
    only: { type: 'string', multiple: true, default: [] },
    world: { type: 'string' },
    states: { type: 'string', default: '2000000' },
    'gate-only': { type: 'boolean', default: false },
  },
})
let missed = 0
await withTree(async (tree, load) => {
  if (values.protocol === 'pbft') {
    console.log('| bug | world | states | path | by |')
    console.log('|---|---|---|---|---|')
    for (const bug of PBFT_MUTANTS) await pbftLine(tree, bug)
  } else {
    console.log('| bug | world | states | path | by | states, promises only | path | by |')
    console.log('|---|---|---|---|---|---|---|---|')
    for (const [name, world] of Object.entries(WANTED)) await raftLine(tree, load, { name, world })
  }
})
process.exitCode = missed === 0 ? 0 : 1

async function raftLine(tree, load, { name, world }) {
  if (values.only.length > 0 && !values.only.includes(name)) return
  await tree.plant((await load()).find((one) => one.name === name))
  const where = values.world ?? world
  const first = searched(tree, where, [])
  if (first.includes('not found')) missed++
  const second = values['gate-only'] ? '' : searched(tree, where, ['--no-promises'])
  console.log(`| ${name} | ${where} | ${first} | ${second} |`)
}

async function pbftLine(tree, bug) {
  if (values.only.length > 0 && !values.only.includes(bug.name)) return
  await tree.plant(asOne(bug))
  const where = values.world ?? bug.world
  const first = searched(tree, where, [])
  if (first.includes('not found')) missed++
  console.log(`| ${bug.name} | ${where} | ${first} |`)
}

/** Runs in its own process, which loads the sources of the copy. */
function searched(tree, world, flags) {
  const main = join(tree.root, 'dist/cli/main.js')
  const protocol = ['--protocol', values.protocol]
  const args = [
    main,
    'explore',
    ...protocol,
    '--world',
    world,
    '--states',
    values.states,
    '--json',
    ...flags,
  ]
  const run = spawnSync(process.execPath, args, { encoding: 'utf8', maxBuffer: 2 ** 26 })
  if (run.stdout === '') throw new Error(`${world}: ${run.stderr}`)
  const result = JSON.parse(run.stdout)
  if (result.found === null) {
    return `${result.states}${result.complete ? ' (all)' : ''} | - | not found`
  }
  const { states, path, broken } = result.found
  return `${states.toLocaleString('en')} | ${path.length} | ${broken}`
}
