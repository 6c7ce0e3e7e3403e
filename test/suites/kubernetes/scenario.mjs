// What run.mjs starts beside the three machines: `node scenario.mjs PROGRAMS SCRATCH ONLY`.
import { CHECKS } from './checks.mjs'
import { ControlPlane } from './control-plane.mjs'
import { Suite } from './suite.mjs'

const [programs, scratch, only] = process.argv.slice(2)
const suite = new Suite('kubernetes')
let plane = null
const started = await suite.check('three members and two API servers start', async () => {
  plane = new ControlPlane(programs, scratch)
  await plane.start()
})
if (started) {
  for (const [name, run] of Object.entries(CHECKS))
    if (name.includes(only)) await suite.check(name, () => run(plane))
}
suite.exit()
