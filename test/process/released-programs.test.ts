/** Programs that were written for a release print the same with this build (test/released/programs.mjs). */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { outputOf, programsOf } from '../released/programs.mjs'

const ROOT = join(import.meta.dirname, '../..')
const PROGRAMS = readdirSync(join(ROOT, 'test/released')).flatMap((release) =>
  programsOf(release).map((program) => ({ release, ...program })),
)

it.each(PROGRAMS)('$name prints what it did with $release', async ({ file, printed }) => {
  expect(await outputOf(ROOT, file)).toBe(readFileSync(printed, 'utf8'))
})
