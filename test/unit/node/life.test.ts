import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { Lifecycle } from '../../../src/node/life.js'
import { diskFailed } from '../../../src/replica/errors.js'

const STAGES = ['leave', 'replica', 'ports', 'files', 'lock'] as const

function lived() {
  const life = new Lifecycle(SILENT, 60_000)
  const ran: string[] = []
  for (const stage of STAGES.toReversed()) life.atEnd(stage, () => ran.push(stage))
  return { life, ran }
}

function later() {
  let end = () => {}
  const ended = new Promise<void>((done) => {
    end = done
  })
  return { end, ended }
}

it('runs each stage once and in order, however often the node is closed', async () => {
  const { life, ran } = lived()
  await Promise.all([life.close(), life.close()])
  await life.closed
  expect(ran).toEqual(STAGES)
})

it('stops the replica at once after a failure, and does not hand over', async () => {
  const { life, ran } = lived()
  life.fail(diskFailed('first'))
  expect(ran).toEqual(['replica'])
  life.fail(diskFailed('second'))
  await life.close()
  await expect(life.closed).rejects.toThrow('first')
  expect(ran).toEqual(STAGES.slice(1))
})

it('ends a node that fails while it hands over', async () => {
  const { life } = lived()
  life.atEnd('leave', () => new Promise(() => {}))
  const closing = life.close()
  life.fail(diskFailed('meanwhile'))
  await closing
  await expect(life.closed).rejects.toThrow('meanwhile')
})

it('closes what is opened after a failure', async () => {
  const { life, ran } = lived()
  const { end, ended } = later()
  void life.opens(ended.then(() => life.atEnd('files', () => ran.push('opened late'))))
  life.fail(diskFailed('early'))
  setImmediate(end)
  await life.close()
  expect(ran).toEqual(['replica', 'ports', 'files', 'opened late', 'lock'])
})

it('keeps the directory locked while a slow disk still writes, but does not wait for it', async () => {
  const life = new Lifecycle(SILENT, 10)
  const { end, ended } = later()
  let isLocked = true
  life.atEnd('files', () => ended)
  life.atEnd('lock', () => {
    isLocked = false
  })
  await life.close()
  expect(isLocked).toBe(true)
  end()
  await expect.poll(() => isLocked).toBe(false)
})
