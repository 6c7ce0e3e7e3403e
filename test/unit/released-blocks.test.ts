/** The part of `npm run check` that checks the code blocks of the last release. */
import { expect, it } from 'vitest'

const script = (name: string) => new URL(`../../scripts/blocks/${name}.mjs`, import.meta.url).href
const { blocksOf } = await import(script('read'))
const { releasedProblems } = await import(script('released'))

function problemsOf(page: string, breaks: object[] = [], changes = '', context = 'export {}') {
  return releasedProblems({ context, blocks: blocksOf('a.md', page) }, breaks, changes)
}

const REMOVED_FLAG = '\n    quorate put a b --removed'
const BREAK = { at: ['a.md:2'], changelog: '`--removed` is gone' }

it('reports a removed export in a block and in its context', { tags: 'slow' }, async () => {
  const page = "```js\nimport { createNode, removed } from 'quorate'\n```"
  expect(await problemsOf(page, [], '', "export { absent } from 'quorate'")).toEqual([
    expect.stringMatching(/^a.md:2: .*no exported member 'removed'/),
    expect.stringMatching(/^scripts\/blocks\/context.ts:1: .*no exported member 'absent'/),
  ])
})

it.each([
  ['flag', REMOVED_FLAG],
  ['command', '\n    quorate removed'],
  ['setting', '```yaml\nremoved: 1\n```'],
])('reports a removed %s', async (_, page) => {
  expect(await problemsOf(page)).toEqual([expect.stringMatching(/^a.md:2: .*removed/)])
})

it("ignores a removed script of the repository, which is not the product's", async () => {
  expect(await problemsOf('\n    node bench/removed.mjs')).toEqual([])
})

it('accepts a listed break whose changelog entry is wrapped', async () => {
  expect(await problemsOf(REMOVED_FLAG, [BREAK], '- `--removed` is\n  gone.')).toEqual([])
})

it('rejects a listed break without its changelog entry', async () => {
  expect(await problemsOf(REMOVED_FLAG, [BREAK], '- Another entry.')).toEqual([
    expect.stringContaining('CHANGELOG.md: has no entry'),
  ])
})

it('rejects a listed block that works', async () => {
  expect(await problemsOf('\n    quorate put a b', [BREAK], BREAK.changelog)).toEqual([
    'a.md:2: is listed as a break, but works',
  ])
})
