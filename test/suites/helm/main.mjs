// What run.mjs starts in namespaces of its own: `node main.mjs PROGRAMS SCRATCH NAMES JOBS NODE [RELEASE...]`.
import { Suite } from '../kubernetes/suite.mjs'
import { imagesOf, versionOf } from './images.mjs'
import { startKubernetes } from './kubernetes.mjs'
import { Namespace } from './namespace.mjs'
import { SCENARIOS } from './scenarios/index.mjs'

const [programs, scratch, names, jobs, node, ...checkouts] = process.argv.slice(2)
const releases = Object.fromEntries(checkouts.map((folder) => [versionOf(folder), folder]))
const suite = new Suite('helm')
const waiting = names.split(',')
let kubernetes = null
const started = await suite.check('Kubernetes starts', async () => {
  kubernetes = await startKubernetes({ programs, scratch, images: imagesOf(node, releases) })
  kubernetes.releases = releases
})
if (started) await Promise.all(Array.from({ length: Number(jobs) }, runScenarios))
suite.exit()

async function runScenarios() {
  while (waiting.length > 0) {
    const name = waiting.shift()
    await suite.check(name, () => new Namespace(kubernetes, name).run(SCENARIOS[name]))
  }
}
