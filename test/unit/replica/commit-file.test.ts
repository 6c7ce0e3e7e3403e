import { expect, it } from 'vitest'
import { CommitFile } from '../../../src/replica/commit-file.js'
import { simulatedSurroundings } from '../../support/surroundings.js'

const MARK = { index: 7, term: 2, shown: 9 }

/** Start 1 writes a mark, the given starts commit nothing, and each is killed. Returns what they found. */
function foundBy(...starts: number[]) {
  const t = simulatedSurroundings()
  const found: unknown[] = []
  t.disk.mkdir('data', () => {})
  for (const start of [1, ...starts]) {
    CommitFile.open(t.disk, { path: 'data/committed', start }, t.around.events, (file) => {
      if (!(file instanceof CommitFile)) throw file
      file.begin()
      if (start === 1) file.write(MARK)
      else found.push(file.found)
    })
    t.run()
    t.disk.kill()
  }
  return found
}

it('the commit mark outlasts starts that commit nothing', () => {
  expect(foundBy(2, 3, 4)).toEqual(Array(3).fill({ ...MARK, isOfLastStart: true }))
})

it('the commit mark stays outdated after a start of a release without marks', () => {
  expect(foundBy(3, 4)).toEqual(Array(2).fill({ ...MARK, isOfLastStart: false }))
})

it.each([0, 2_000])('a deleted commit mark is written again after a tick at %i ms', (now) => {
  const t = simulatedSurroundings()
  const path = 'data/committed'
  const open = (start: number): CommitFile => {
    let file: unknown
    CommitFile.open(t.disk, { path, start }, t.around.events, (one) => {
      file = one
    })
    t.run()
    return file as CommitFile
  }
  const file = open(1)
  file.write(MARK)
  // The later tick begins a sync of the deleted file.
  file.tick(now)
  t.disk.remove(path)
  file.writeAgain(() => {})
  t.run()
  expect(t.disk.durableContent(path)).toEqual(t.disk.content(path))
  expect(open(2).found).toMatchObject(MARK)
  file.write({ ...MARK, index: 8 })
  expect(open(2).found?.index).toBe(8)
})
