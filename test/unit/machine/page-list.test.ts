import { expect, it } from 'vitest'
import { Page } from '../../../src/machine/pages/page.js'
import { PageList } from '../../../src/machine/pages/page-list.js'

const idsOf = (list: PageList) => Array.from({ length: list.length }, (_, i) => list.at(i)?.id)

it.each([0, 1, 4_096, 10_000])('a list of %i pages and its copies change independently', (size) => {
  const first = new PageList()
  for (let id = 0; id < size; id++) first.push(new Page(id, 256))
  const lists = [first, first.copy(), first.copy().copy()]
  const expected = lists.map(idsOf)
  for (const [n, list] of lists.entries())
    for (const index of [size, 0, size >> 1, size + 1]) {
      const page = new Page(100_000 * (n + 1) + index, 256)
      list.set(index, page)
      expected[n]?.splice(index, 1, page.id)
    }
  expect(lists.map(idsOf)).toEqual(expected)
  expect(first.at(size + 2)).toBeUndefined()
})
