import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { baseImage, buildImage } from './kubelet/image.mjs'

export const ROOT = resolve(import.meta.dirname, '../../..')
export const DIGEST = `sha256:${'5'.repeat(64)}`

export const versionOf = (checkout) =>
  JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).version

/** The images by name. `released` is a built checkout of the last release, if a scenario needs it. */
export function imagesOf(node, released) {
  const images = new Map([['node:24-slim', baseImage(node)]])
  const build = (name, context, file) => images.set(name, buildImage(images, context, file))
  for (const which of [`:${versionOf(ROOT)}`, ':next', `@${DIGEST}`])
    build(`quorate${which}`, ROOT, 'deploy/Dockerfile')
  build('visits:1', join(ROOT, 'examples/statefulset'), 'Dockerfile')
  if (released) build(`quorate:${versionOf(released)}`, released, 'deploy/Dockerfile')
  return images
}
