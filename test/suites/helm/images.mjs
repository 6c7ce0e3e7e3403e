import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { baseImage, buildImage } from './kubelet/image.mjs'

export const ROOT = resolve(import.meta.dirname, '../../..')
/** The last release with only a manifest, and the first with a chart. */
export const RELEASED = '0.3.0'
export const FIRST_CHART = '0.4.0'
export const DIGEST = `sha256:${'5'.repeat(64)}`

export const versionOf = (checkout) =>
  JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).version

/** The images by name. `releases` are built checkouts by version. The manifest of 0.3.0 gives no tag. */
export function imagesOf(node, releases) {
  const images = new Map([['node:24-slim', baseImage(node)]])
  const build = (name, context, file) => images.set(name, buildImage(images, context, file))
  for (const which of [`:${versionOf(ROOT)}`, ':next', `@${DIGEST}`])
    build(`quorate${which}`, ROOT, 'deploy/Dockerfile')
  build('visits:1', join(ROOT, 'examples/statefulset'), 'Dockerfile')
  for (const [version, checkout] of Object.entries(releases))
    build(version === RELEASED ? 'quorate' : `quorate:${version}`, checkout, 'deploy/Dockerfile')
  return images
}
