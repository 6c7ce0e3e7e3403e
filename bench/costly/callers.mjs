// The process of the costly callers. It is separate, so that its work does not delay the modest client's timers.
import { LOADS } from './loads.mjs'

const [load, endpoint, scale] = process.argv.slice(2)
process.once('disconnect', () => process.exit(1))
process.send(await LOADS[load].run(endpoint, Number(scale)), () => process.exit(0))
