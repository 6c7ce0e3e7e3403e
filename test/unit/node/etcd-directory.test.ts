import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createNode } from '../../../src/index.js'

let dataDir = ''

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorate-left by etcd-'))
  mkdirSync(join(dataDir, 'member/snap'), { recursive: true })
})

afterEach(() => rmSync(dataDir, { recursive: true, force: true }))

function start() {
  const listenPeer = '127.0.0.1:1'
  return createNode({ name: 'n1', dataDir, listenPeer, peers: { n1: listenPeer } })
}

it('a data directory of etcd is refused unchanged, with the command that takes it over', async () => {
  await expect(start()).rejects.toMatchObject({
    exitCode: 7,
    message: expect.stringContaining(`quorate snapshot take-over '${dataDir}'`),
  })
  expect(readdirSync(dataDir)).toEqual(['member'])
})

it("a store that an earlier release has begun beside etcd's data is opened", async () => {
  writeFileSync(join(dataDir, 'node.json'), '{}')
  // It is read, and in this test it is damaged.
  await expect(start()).rejects.toThrow(/node\.json is damaged/)
})
