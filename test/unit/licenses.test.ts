import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { licensesOf } from '../../scripts/licenses.mjs'

/** Returns the path of the package's only module. */
function moduleOf(code: string, license?: string): string {
  const root = mkdtempSync(join(tmpdir(), 'quorate-licenses-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const folder = join(root, 'node_modules/@some/package')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{"name":"@some/package","license":"MIT"}')
  if (license !== undefined) writeFileSync(join(folder, 'LICENSE.md'), license)
  writeFileSync(join(folder, 'index.js'), code)
  return join(folder, 'index.js')
}

it.each(['// Copyright A\n//\n// Its terms.', '/*!\n * Copyright A\n * Its terms.\n */'])(
  "lists a module's own notice beside the license of its package: %j",
  (notice) => {
    const text = licensesOf([moduleOf(`${notice}\nrun()\n// A remark.\n`, 'The terms of B.')])
    expect(text).toContain(`The terms of B.\n\n${notice}`)
    expect(text).not.toContain('remark')
  },
)

it('fails on a module without a notice in a package without a license', () => {
  expect(() => licensesOf([moduleOf('run()\n')])).toThrow('nor @some/package has the text')
})

it.each(['dist/program', 'dist/modules', 'dist/web/playground', 'dist/web/dashboard'])(
  '%s has the notices of the code in it, including that of workers',
  (name) => {
    const folder = join(import.meta.dirname, '../..', name)
    const read = (file: string) => readFileSync(join(folder, file), 'utf8')
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    const code = files.filter((file) => /\.c?js$/.test(file)).map(read)
    const notices = [
      ['invalid varint', 'Copyright 2008 Google Inc.'],
      ['invalid varint', 'Redistributions in binary form must reproduce'],
      ['invalid varint', 'TERMS AND CONDITIONS FOR USE, REPRODUCTION, AND DISTRIBUTION'],
      ['digestInto()', 'Paul Miller'],
      ['__k', 'Jason Miller'],
    ].filter(([sign = '']) => code.some((text) => text.includes(sign)))
    expect(notices).not.toEqual([])
    for (const [, notice] of notices) expect(read('LICENSES.txt')).toContain(notice)
  },
)
