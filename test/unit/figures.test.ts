import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { duration, withBlock } from '../../bench/figures/markdown.mjs'
import { withSummary } from '../../bench/figures/readme.mjs'

const pageOf = (a: string, b: string) =>
  `before\n<!-- figures: a -->\n${a}\n\n<!-- figures: b -->\n${b}\n\n<!-- figures: end -->\nafter\n`

it('replaces one block of figures, and leaves the rest of the page', () => {
  expect(withBlock(pageOf('1\n\n2', '3'), 'a', '$&')).toBe(pageOf('$&', '3'))
  expect(withBlock(pageOf('1', '3'), 'b', '4')).toBe(pageOf('1', '4'))
})

it('refuses a block without an end', () => {
  expect(() => withBlock('<!-- figures: a -->\nprose\n', 'a', '1')).toThrow('no block a')
})

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const README = read('README.md')
const RESULTS = read('docs/reference/performance.md')

it("the README's summary matches the recorded results", () => {
  const generated = withSummary(withBlock(README, 'summary', ''), RESULTS)
  expect(README, 'run: node bench/figures.mjs --readme').toBe(generated)
})

it('refuses to write a summary with a missing result', () => {
  const incomplete = RESULTS.replaceAll('| Put, 100 clients |', '| renamed |')
  expect(() => withSummary(README, incomplete)).toThrow('Put, 100 clients')
})

it.each([
  [0.1644, '164 µs'],
  [25.4, '25 ms'],
  [1_155, '1.2 s'],
])('writes %d ms as %s', (ms, text) => {
  expect(duration(ms)).toBe(text)
})

it.each([Number.NaN, Number.POSITIVE_INFINITY, null])('refuses %s as a figure', (ms) => {
  expect(() => duration(ms)).toThrow('a figure is missing')
})
