/** Applications that follow the last release's manual print the same with this build (test/released/programs.mjs). */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { outputOf, programsOf } from '../released/programs.mjs'
import { LAST_RELEASE } from '../released/samples.mjs'

const ROOT = join(import.meta.dirname, '../..')

it.each(programsOf(LAST_RELEASE))(
  '$name prints what it did with the last release',
  async ({ file, printed }) => {
    expect(await outputOf(ROOT, file)).toBe(readFileSync(printed, 'utf8'))
  },
)
