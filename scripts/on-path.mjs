import { existsSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'

/** Returns the file of a program, or undefined if it is not installed. An absolute name stands for itself. */
export function onPath(name) {
  const folders = (process.env.PATH ?? '').split(delimiter)
  return folders.map((folder) => resolve(folder, name)).find((file) => existsSync(file))
}
