// What run.mjs starts in namespaces of its own: `node main.mjs PROGRAMS SCRATCH NAMES JOBS NODE [RELEASED]`.
import { Suite } from '../kubernetes/suite.mjs'
import { imagesOf } from './images.mjs'
import { startKubernetes } from './kubernetes.mjs'
import { Namespace } from './namespace.mjs'
import { SCENARIOS } from './scenarios/index.mjs'

const [programs, scratch, names, jobs, node, released] = process.argv.slice(2)
const suite = new Suite('helm')
const waiting = names.split(',')
let kubernetes = null
const started = await suite.check('Kubernetes starts', async () => {
  kubernetes = await startKubernetes({ programs, scratch, images: imagesOf(node, released) })
  kubernetes.released = released
})
if (started) await Promise.all(Array.from({ length: Number(jobs) }, runScenarios))
suite.exit()

async function runScenarios() {
  while (waiting.length > 0) {
    const name = waiting.shift()
    await suite.check(name, () => new Namespace(kubernetes, name).run(SCENARIOS[name]))
  }
}
