import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

it.each([
  ['dist/modules', 'tables.js', /^import .*"\.\/(.*)";$/gm],
  [
    'dist/program',
    'tables.cjs',
    /^(?:const \S+ = |module.exports = )?require\(["']\.\/(.*)["']\);?$/gm,
  ],
])('quorate/tables of %s loads the simulator only when it is called', (folder, entry, imports) => {
  const files = new Set([entry])
  let loaded = ''
  for (const file of files) {
    const text = readFileSync(new URL(`../../../${folder}/${file}`, import.meta.url), 'utf8')
    for (const [, next = ''] of text.matchAll(imports)) files.add(next)
    loaded += text
  }
  const has = (text: string) => loaded.includes(text)
  expect([has('function simulateTables'), has('a synchronous loop')]).toEqual([true, false])
})
