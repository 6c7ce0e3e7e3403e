// What the bundles of `npm run build` have in common.
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { rolldown } from 'rolldown'

/** These would be a sixth of the library's bundle, and are loaded only to create certificates. */
const RARELY_LOADED = ['@peculiar/x509', 'reflect-metadata']
/** Only an archive in a bucket loads it. One of its dependencies has no license text to copy. */
const XML_PARSER = 'fast-xml-parser'

/** Returns files, by default CommonJS. `names` are options of rolldown. */
export async function bundle(input, names, plugins = []) {
  const bundled = await rolldown({
    input,
    plugins,
    platform: 'node',
    external: [...RARELY_LOADED, XML_PARSER],
    // Some modules are loaded late by one entry and at once by another.
    checks: { ineffectiveDynamicImport: false },
  })
  const { output } = await bundled.generate({
    format: 'cjs',
    strict: true,
    // Neither Jest nor code from V8's cache can use `import()`.
    dynamicImportInCjs: false,
    // Their licenses are in a file of their own, and lines and names stay for whoever reads a stack.
    comments: false,
    ...names,
  })
  await bundled.close()
  return output
}

/** Writes pairs of a path and a text. A program that starts meanwhile finds either build. */
export function replaceFolder(folder, files) {
  const dir = `${folder}.${process.pid}`
  for (const [path, text] of files) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
  const last = `${dir}.last`
  if (existsSync(folder)) renameSync(folder, last)
  renameSync(dir, folder)
  rmSync(last, { recursive: true, force: true })
}
