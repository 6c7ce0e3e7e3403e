// What the bundles of `npm run build` have in common.
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'

/** Compiled addons stay outside. */
const EXTERNAL = ['sodium-native', '@node-rs/bcrypt', '@node-rs/crc32']

/** Returns files, by default CommonJS. `names` are options of rolldown. */
export async function bundle(input, names) {
  const bundled = await rolldown({
    input,
    platform: 'node',
    external: EXTERNAL,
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

/** Writes a bundle, to which `complete` may add. A program that starts meanwhile finds either build. */
export function replaceFolder(folder, output, complete = () => {}) {
  const dir = `${folder}.${process.pid}`
  mkdirSync(dir, { recursive: true })
  for (const { fileName, code } of output) writeFileSync(join(dir, fileName), code)
  writeFileSync(join(dir, 'LICENSES.txt'), licensesOf(output.flatMap((chunk) => chunk.moduleIds)))
  complete(dir)
  const last = `${dir}.last`
  if (existsSync(folder)) renameSync(folder, last)
  renameSync(dir, folder)
  rmSync(last, { recursive: true, force: true })
}

/** Returns the licenses of the packages that these modules belong to. */
export function licensesOf(modules) {
  const inPackage = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/
  const folders = new Set(modules.flatMap((file) => inPackage.exec(file)?.[0] ?? []))
  return [...folders].sort().map(licenseOf).join('\n')
}

function licenseOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const texts = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file))
  const parts = texts.map((file) => readFileSync(join(folder, file), 'utf8'))
  return [`== ${name} ${version} (${license})`, ...parts].join('\n\n')
}
