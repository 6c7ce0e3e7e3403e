// Embedded nodes with a machine of their own get this build one by one, go back, and are upgraded again.
import { equal } from 'node:assert/strict'
import { join } from 'node:path'
import { appendJournal, embedJournal, readJournal } from '../../released/journal.mjs'

/** After each start: more than lie between two snapshots. */
const COMMANDS = 25

export async function upgradeEmbedded(cluster, { before, now }) {
  const nodes = new Map()
  let journal = ''
  const start = async (name, build) => {
    const { createNode } = await import(join(build, 'dist/index.js'))
    await nodes.get(name)?.close()
    nodes.set(name, await embedJournal(createNode, cluster, name))
  }
  const write = async (node) => {
    for (let i = 0; i < COMMANDS; i++) {
      const text = `${journal.length};`
      await appendJournal([node, ...nodes.values()], text)
      journal += text
    }
    equal(await readJournal(node), journal)
  }
  try {
    for (const name of cluster.names) await start(name, before)
    await write(nodes.get('n1'))
    for (const build of [now, before, now])
      for (const name of cluster.names) {
        await start(name, build)
        await write(nodes.get(name))
      }
  } finally {
    for (const node of nodes.values()) await node.close()
  }
}
