// `node instance.ts RELEASE FIRST_SEED OPTIONS`, on Node 24: makes random calls until SIGTERM, and sends the answers to its parent.
import { openTables } from 'quorate/tables'
import { type Answer, answerTo, type Call, follow, layoutOf, type Release } from './program.ts'

const CALLS_BETWEEN_REWRITES = 10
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
  for (let calls = 0; calls < CALLS_BETWEEN_REWRITES && !isStopping; calls++)
    report(await answerTo(db, next(seed % 4 === 0 ? 'read' : 'write')))
}

const followed = follow(db, next('live'), report)
while (!isStopping) {
  await Promise.all([keepCalling(), keepCalling(), keepCalling()])
  if (release === 1 || isStopping) continue
  await db.rewrite('users').catch((error) => {
    if (!['Unavailable', 'Indeterminate'].includes(error.kind)) throw error
  })
}
await db.close()
await followed
