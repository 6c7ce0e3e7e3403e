import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { CELLS } from '../suites/contract/cells.js'

/** Returns the rows of the table under a heading. Each field is split at its commas. */
function tableOf(heading: string): string[][][] {
  const sections = readFileSync('docs/promises.md', 'utf8').split(/^## /m)
  const lines = sections.find((one) => one.startsWith(heading))!.match(/^\|.*/gm)!
  return lines.slice(2).map((line) =>
    line
      .slice(1)
      .split('|')
      .map((field) => field.trim().split(', ')),
  )
}

it('the manual states exactly the cells that are limits', () => {
  const stated = tableOf('Limits').flatMap(([promises = [], ways = [], protocols = []]) =>
    promises.flatMap((promise) =>
      ways.flatMap((way) => protocols.map((one) => `${promise}, ${way}, ${one.toLowerCase()}`)),
    ),
  )
  const limits = CELLS.filter(({ verdict }) => verdict.is === 'limit' || 'hasGap' in verdict)
  expect(stated.sort()).toEqual(
    limits.map(({ promise, way, protocol }) => `${promise}, ${way}, ${protocol}`).sort(),
  )
})

it.each([
  ['Access paths', 'way'],
  ['Promises', 'promise'],
] as const)('the table "%s" has those of the cells', (heading, field) => {
  expect(tableOf(heading).map(([name]) => String(name))).toEqual([
    ...new Set(CELLS.map((cell) => cell[field])),
  ])
})
