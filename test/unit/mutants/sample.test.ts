import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { loadMutants } from '../../mutants/support/catalog.js'
import { changedFiles, sample } from '../../mutants/support/sample.js'
import { lacks } from '../../support/facilities.js'

const mutants = await loadMutants()

it('the sample has forty bugs, those of the most recently changed files first', () => {
  const chosen = sample(mutants, ['README.md', 'src/wal/writer.ts', 'src/node/ports/listen.ts'])
  expect(chosen).toHaveLength(40)
  const files = [...new Set(chosen.map(({ file }) => file))]
  expect(files.slice(0, 2)).toEqual(['wal/writer.ts', 'node/ports/listen.ts'])
  expect(sample(mutants, [])).toHaveLength(40)
})

it('the sample searches no seeds for a bug that has a test', () => {
  const tested = mutants.filter(({ caughtBy }) => caughtBy.mode && caughtBy.test)
  const ways = sample(tested, []).flatMap(({ caughtBy }) => Object.keys(caughtBy))
  expect(new Set(ways)).toEqual(new Set(['test']))
})

it.skipIf(lacks('git'))('changed files are listed newest first, and none without a history', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-sample-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const settings = '-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false'
  const git = (command: string) =>
    execFileSync('git', `${settings} ${command}`.split(' '), { cwd, stdio: 'ignore' })
  expect(changedFiles(cwd)).toEqual([])
  git('init')
  for (const name of ['a', 'b', 'c']) {
    writeFileSync(join(cwd, name), '')
    git(`add ${name}`)
    git(`commit -m ${name}`)
  }
  writeFileSync(join(cwd, 'a'), 'changed')
  expect(changedFiles(cwd)).toEqual(['a', 'c', 'b'])
  git('clone --no-local --depth 1 . shallow')
  expect(changedFiles(join(cwd, 'shallow'))).toEqual([])
})
