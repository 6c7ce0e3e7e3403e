// Archives whose history is not one line. Each is the folder `archive` in `root`, beside its writers' directories.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { quorate } from './clusters.mjs'

function open(build, root, name, options) {
  const { openTables, table } = createRequire(join(build, 'package.json'))('quorate/tables')
  const archive = join(root, 'archive')
  const db = openTables({ dataDir: join(root, name), archive, ...options }, { rows: table() })
  /** Waits until the archive has the row in a moment of its own. */
  async function add(key) {
    await db.write(({ rows }) => rows.set(key, name))
    await sleep(2_500)
  }
  return { add, close: () => db.close() }
}

async function spansOf(build, root) {
  return JSON.parse(await quorate(build, 'snapshot', 'list', join(root, 'archive'), '--json'))
}

/** A restore to an earlier time undoes the row `bad`. */
export async function writeUndone(build, root) {
  const first = open(build, root, 'first')
  await first.add('early')
  const goodAt = new Date().toISOString()
  await sleep(500)
  await first.add('bad')
  await first.close()
  const restore = { restoreFrom: join(root, 'archive'), restoreAt: goodAt }
  const second = open(build, root, 'second', restore)
  await second.add('later')
  await second.close()
  return { goodAt, spans: await spansOf(build, root) }
}

/** The instances of a deploy overlap, and the old one takes one more write. */
export async function writeForked(build, root) {
  const first = open(build, root, 'first')
  await first.add('early')
  const second = open(build, root, 'second', { restoreFrom: join(root, 'archive') })
  await second.add('later')
  await second.add('latest')
  await first.add('stray')
  await first.close()
  await second.close()
  return { spans: await spansOf(build, root) }
}
