// `node instance.ts RELEASE FIRST_SEED OPTIONS`, on Node 24: makes random calls until SIGTERM, and sends the answers to its parent.
import { openTables } from 'quorate/tables'
import { type Answer, answerTo, type Call, follow, layoutOf, type Release } from './program.ts'

const release = Number(process.argv[2]) as Release
let seed = Number(process.argv[3])
const db = openTables(JSON.parse(process.argv[4]!), layoutOf(release))
const next = (kind: Call['kind']): Call => ({ kind, release, seed: seed++, calledAt: db.now() })
const report = (answer: Answer) => void process.send?.(answer)
let isStopping = false
process.once('SIGTERM', () => {
  isStopping = true
})
process.on('disconnect', () => process.exit(1)).channel?.unref()

async function keepCalling(): Promise<void> {
  while (!isStopping) report(await answerTo(db, next(seed % 4 === 0 ? 'read' : 'write')))
}

const followed = follow(db, next('live'), report)
await Promise.all([keepCalling(), keepCalling(), keepCalling()])
await db.close()
await followed
