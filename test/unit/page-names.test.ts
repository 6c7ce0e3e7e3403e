/** The part of `npm run check` that compares the pages with the files and the command line. */
import { expect, it } from 'vitest'

const SCRIPT = new URL('../../scripts/page-names.mjs', import.meta.url).href
const { unknownNames }: { unknownNames(text: string): string[] } = await import(SCRIPT)

it.each([
  ['`hearing.ts`', 'no such file: hearing.ts'],
  ['`node bench/none.mjs 5`', 'no such file: bench/none.mjs'],
  ['`deploy/none.yaml`', 'no such file: deploy/none.yaml'],
  ['`--data-directory DIR`', 'no such flag: --data-directory'],
  ['`quorate member\nevict n1`', 'no such command: quorate member evict'],
  ['    npx quorate put a b \\\n      --learner', 'no such flag: quorate put --learner'],
  ['```sh\nquorate start\n```', 'no such command: quorate start'],
])('reports the wrong name in %j', (text, problem) => {
  expect(unknownNames(text)).toEqual([problem])
})

it.each([
  '`raft/step.ts`, `src/wal/` and `src/NAME.ts`',
  'Save it as `shop.ts`:\n\n    node shop.ts',
  '`--data-dir`, `--max-wals` and `--keepalive-*`',
  '    quorate lock nightly -- backup --everything',
  '    quorate check history',
])('accepts %j', (text) => {
  expect(unknownNames(text)).toEqual([])
})
