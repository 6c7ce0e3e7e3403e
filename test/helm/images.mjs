import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { baseImage, buildImage } from './kubelet/image.mjs'

export const ROOT = resolve(import.meta.dirname, '../..')
export const RELEASED = '0.3.0'
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

/** The images by name. `released` is a built checkout of that release, whose manifest gives no tag. */
export function imagesOf(node, released) {
  const images = new Map([['node:24-slim', baseImage(node)]])
  const build = (name, context, file) => images.set(name, buildImage(images, context, file))
  for (const tag of [version, 'next']) build(`quorate:${tag}`, ROOT, 'deploy/Dockerfile')
  build('visits:1', join(ROOT, 'examples/statefulset'), 'Dockerfile')
  if (released !== undefined) build('quorate', released, 'deploy/Dockerfile')
  return images
}
