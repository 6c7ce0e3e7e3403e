// `npm run test:mutants`: judges the planted bugs (test/mutants/README.md). Vite loads the runner, since Node 20
// runs no TypeScript.
import { resolve } from 'node:path'
import { runnerImport } from 'vite'

const root = resolve(import.meta.dirname, '..')
await runnerImport(resolve(root, 'test/mutants/support/run.ts'), { root })
