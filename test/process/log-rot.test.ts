/** A bit of the log goes bad shortly before its node is stopped in good order. */
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { embedded, read, write } from './support/embedded-nodes.js'

function damage(folder: string, text: string): void {
  const paths = readdirSync(folder).map((name) => join(folder, name))
  const path = paths.findLast((one) => readFileSync(one).includes(text))
  if (path === undefined) throw new Error(`no file in ${folder} has ${text}`)
  const file = openSync(path, 'r+')
  writeSync(file, '?', readFileSync(path).indexOf(text))
  closeSync(file)
}

it.each([
  ['raft', 1],
  ['raft', 3],
  ['pbft', 4],
] as const)(
  '%s with %i members keeps a command that is damaged in every log',
  async (protocol, size) => {
    const { root, peers, start } = await embedded(size, protocol)
    const names = Object.keys(peers)
    const nodes = await Promise.all(names.map((name) => start(name)))
    for (const text of ['<first>', '<second>', '<third>']) await write(nodes[0]!, text)
    for (const node of nodes) await read(node)
    for (const name of names) damage(join(root, name, 'wal'), '<second>')
    await Promise.all(nodes.map((node) => node.close()))

    const [again] = await Promise.all(names.map((name) => start(name)))
    await write(again!, '<fourth>')
    expect(await read(again!)).toBe('<first>,<second>,<third>,<fourth>')
  },
)

it('a lone node also replaces its damaged snapshot before it stops', async () => {
  const { root, start } = await embedded(1)
  for (const [folder, text] of [
    ['wal', '<first>'],
    ['snap', '<second>'],
  ] as const) {
    const node = await start('n1')
    await write(node, text)
    // The first repair has moved this command into a snapshot.
    damage(join(root, 'n1', folder), '<first>')
    await node.close()
  }
  expect(await read(await start('n1'))).toBe('<first>,<second>')
})
