// Vitest's V8 coverage, for code that Node loads itself (compiled.ts). The standard provider would apply V8's offsets
// to Vite's transformation of a file, which has never run, and so report the wrong lines.
import { readFile } from 'node:fs/promises'
import v8 from '@vitest/coverage-v8'

async function transformFile(file) {
  const map = JSON.parse(await readFile(`${file}.map`, 'utf8'))
  return { code: await readFile(file, 'utf8'), map }
}

export default {
  ...v8,
  getProvider: async () => Object.assign(await v8.getProvider(), { transformFile }),
}
