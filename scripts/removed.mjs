// Part of `npm run build`: deletes what tsc once made of sources that have gone. tsc leaves it, and a test could still import it.
import { existsSync, readdirSync, unlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const dist = join(root, 'dist')
/** Made by the next steps of the build. */
const OTHERS = /^(program|modules|types|web)\b/

for (const file of readdirSync(dist, { recursive: true })) {
  const source = file.replace(/(\.js|\.js\.map|\.d\.ts)$/, '.ts')
  if (source !== file && !OTHERS.test(file) && !existsSync(join(root, 'src', source)))
    unlinkSync(join(dist, file))
}
