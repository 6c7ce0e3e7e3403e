// `npm run test:twins -- [--count N] [--from N] [--pairs 2] [--jobs N] [--every VIEWS] [--scenario TEXT]`: scenarios of Twins
// (docs/internals/model-checking.md).
import { fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import {
  parseScenario,
  printScenario,
  scenariosOf,
} from '../../../dist/self-test/twins/scenario.js'
import { play } from '../../../dist/self-test/twins/world.js'

const FAILURES_SHOWN = 5
/** With two of four replicas compromised, safety must be violated: otherwise the check detects nothing. */
const BEYOND_F = 400
const SLICE = 100

const { values } = parseArgs({
  options: {
    count: { type: 'string', default: '20000' },
    from: { type: 'string', default: '0' },
    pairs: { type: 'string', default: '1' },
    jobs: { type: 'string', default: String(availableParallelism()) },
    every: { type: 'string' },
    scenario: { type: 'string' },
  },
})
if (process.send !== undefined) child()
else if (values.scenario !== undefined) replay(values.scenario)
else await all()

/** Prints one scenario line by line. */
function replay(text) {
  const scenario = parseScenario(text)
  if (typeof scenario === 'string') {
    console.error(`twins: --scenario: ${scenario}`)
    process.exit(2)
  }
  const { violation, trace } = play(scenario, { trace: true })
  for (const line of trace) console.log(line)
  if (violation !== null) console.log(`FAILED: ${violation.invariant}: ${violation.message}`)
  else console.log('nothing was broken')
  process.exitCode = violation === null ? 0 : 1
}

async function all() {
  const [count, from, pairs, jobs] = ['count', 'from', 'pairs', 'jobs'].map(wholeNumber)
  const began = performance.now()
  const every = values.every !== undefined
  if (every && under(values.every).next().done) {
    console.error('twins: --every: expected views that grow by 1 or 2 from 0, such as 0,1,2,3')
    process.exit(2)
  }
  const total = await shared(every ? under(values.every) : some({ count, from, pairs }), jobs)
  for (const { text, violation } of total.failures.slice(0, FAILURES_SHOWN)) {
    console.log(`FAILED: ${violation.invariant}: ${violation.message}`)
    console.log(`  npm run test:twins -- --scenario '${text}'`)
  }
  const kinds = [...total.kinds].map(([kind, times]) => `${kind} ${times}`)
  if (kinds.length > 0) console.log(`violations: ${kinds.join(', ')}`)
  console.log(
    `${total.passed + total.failed} scenarios in ${((performance.now() - began) / 1000).toFixed(0)} s; ` +
      `${total.mutated} with a message changed on its way; ` +
      `${(total.executed / (total.passed + total.failed)).toFixed(2)} indices executed in the rounds of one`,
  )
  let { failed } = total
  if ((total.mutated === 0 && !every) || total.executed === 0) failed++
  if (pairs === 1 && !every) {
    const beyond = await shared(some({ count: BEYOND_F, from, pairs: 2 }), jobs)
    console.log(
      `with two pairs of twins ${beyond.failed} of ${BEYOND_F} scenarios break a promise, as they must`,
    )
    if (beyond.failed === 0) failed++
  }
  console.log(`twins: ${total.passed} passed, ${failed} failed, 0 skipped`)
  process.exitCode = failed === 0 ? 0 : 1
}

function wholeNumber(name) {
  if (/^[0-9]{1,12}$/.test(values[name])) return Number(values[name])
  console.error(`twins: --${name}: expected a whole number, got ${values[name]}`)
  return process.exit(2)
}

/** Runs `count` scenarios after the first `from`. Every second one changes messages in flight. */
function* some({ count, from, pairs }) {
  const [pure, mutated] = [false, true].map((mutated) => scenariosOf({ pairs, mutated }))
  for (let i = 0; i < from + count; i++) {
    const { value, done } = (i % 2 === 0 ? pure : mutated).next()
    if (!done && i >= from) yield value
  }
}

/**
 * All scenarios of one schedule of views, such as 0,1,2,3: every choice of the replica with a twin, and of the
 * partition in each round.
 */
function* under(schedule) {
  for (const scenario of scenariosOf({ pairs: 1, mutated: false }))
    if (scenario.views.join() === schedule) yield scenario
}

async function shared(scenarios, jobs) {
  const total = { passed: 0, failed: 0, mutated: 0, executed: 0, failures: [], kinds: new Map() }
  const slice = () => {
    const texts = []
    while (texts.length < SLICE) {
      const { value, done } = scenarios.next()
      if (done) break
      texts.push(printScenario(value))
    }
    return texts
  }
  const work = () =>
    new Promise((resolve, reject) => {
      const worker = fork(import.meta.filename)
      worker.on('error', reject)
      worker.on('exit', (code) =>
        code === 0 ? resolve() : reject(new Error(`a worker ended with ${code}`)),
      )
      const next = () => {
        const texts = slice()
        if (texts.length > 0) worker.send(texts)
        else worker.disconnect()
      }
      worker.on('message', (part) => {
        for (const name of ['passed', 'failed', 'mutated', 'executed']) total[name] += part[name]
        total.failures.push(...part.failures)
        for (const { violation } of part.failures)
          total.kinds.set(violation.invariant, 1 + (total.kinds.get(violation.invariant) ?? 0))
        next()
      })
      next()
    })
  await Promise.all(Array.from({ length: Math.max(1, jobs) }, work))
  return total
}

function child() {
  process.on('message', (texts) => {
    const part = { passed: 0, failed: 0, mutated: 0, executed: 0, failures: [] }
    for (const text of texts) {
      const { violation, executed, mutations } = play(parseScenario(text))
      part.executed += executed
      if (mutations > 0) part.mutated++
      if (violation === null) part.passed++
      else part.failures.push({ text, violation })
    }
    part.failed = part.failures.length
    process.send(part)
  })
  process.on('disconnect', () => process.exit(0))
}
