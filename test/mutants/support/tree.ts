/** A copy of the build in a folder of its own that contains one planted bug at a time. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformWithOxc } from 'vite'
import { REPOSITORY } from './catalog.js'
import { mutated, type Named } from './mutant.js'

export class Tree {
  readonly root: string

  constructor(root: string) {
    this.root = root
    const filter = (path: string) => !/\.(map|d\.ts)$/.test(path)
    for (const name of ['dist', 'package.json', 'test/suites/twins'])
      cpSync(join(REPOSITORY, name), join(root, name), { recursive: true, filter })
    symlinkSync(join(REPOSITORY, 'node_modules'), join(root, 'node_modules'), 'junction')
  }

  /**
   * Plants a bug while `use` runs. Throws if it does not match or cannot be parsed. Types are removed, but not
   * checked: that is a thousand times faster, and a seed cannot catch a bug that only the compiler sees.
   */
  async withBug<T>(mutant: Named, use: () => Promise<T>): Promise<T> {
    const source = readFileSync(join(REPOSITORY, 'src', mutant.file), 'utf8')
    const { code } = await transformWithOxc(mutated(source, mutant), mutant.file)
    const path = join(this.root, 'dist', mutant.file.replace(/\.ts$/, '.js'))
    const original = readFileSync(path)
    writeFileSync(path, code)
    try {
      return await use()
    } finally {
      writeFileSync(path, original)
    }
  }
}
