/**
 * Loads the program's bundles (dist/program) with V8's code cache, which speeds up startup
 * (docs/internals/decisions/0040-package.md). `npm run build` writes the cache for the Node that
 * runs it. Any other version loads the same files as ordinary modules.
 */
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

const require = createRequire(import.meta.url)

/** A cache file starts with checksums of the source and of the code, since V8 checks neither. */
const HEADER_BYTES = 8

/** Heap flags that are safe to reset to their default of 0, as V8 reads them only at startup. */
const HEAP_FLAG = /^--(min|max)[-_]semi[-_]space[-_]size(?==)/

/** Runs a bundle and the bundles that it requires, with their code caches if those exist. */
export function start(file: string): void {
  if (!existsSync(cacheOf(file))) {
    require(file)
    return
  }
  // Reset the heap flags. V8 accepts cached code only under the flags that it was compiled with,
  // and the build sets none.
  const flags = [...process.execArgv, ...(process.env['NODE_OPTIONS'] ?? '').split(' ')]
  for (const flag of flags) {
    const [name] = HEAP_FLAG.exec(flag) ?? []
    if (name !== undefined) setFlagsFromString(`${name}=0`)
  }
  new Loader().load(file)
}

const BEFORE = '(function (exports, require, module, __filename, __dirname) {'

interface Module {
  exports: unknown
}

/** Loads CommonJS files as Node does, but with the V8 code cache that is stored beside each. */
export class Loader {
  readonly #modules = new Map<string, Module>()
  readonly #scripts = new Map<string, Script>()

  load(file: string): unknown {
    const loaded = this.#modules.get(file)
    if (loaded !== undefined) return loaded.exports
    const module: Module = { exports: {} }
    this.#modules.set(file, module)
    const text = readFileSync(file)
    const cachedData = readCode(cacheOf(file), text)
    const script = new Script(`${BEFORE}${text}\n})`, {
      filename: file,
      columnOffset: -BEFORE.length,
      ...(cachedData === null ? {} : { cachedData }),
    })
    this.#scripts.set(file, script)
    const folder = dirname(file)
    const requireHere = (name: string): unknown =>
      name.startsWith('./') ? this.load(join(folder, name)) : require(name)
    script.runInThisContext()(module.exports, requireHere, module, file, folder)
    return module.exports
  }

  /** Returns each loaded file's code cache by path, including the functions that have run. */
  caches(): Map<string, Buffer> {
    return new Map(
      Array.from(this.#scripts, ([file, script]) => {
        const code = script.createCachedData()
        const header = Buffer.alloc(HEADER_BYTES)
        header.writeUInt32LE(crc32(readFileSync(file)), 0)
        header.writeUInt32LE(crc32(code), 4)
        return [cacheOf(file), Buffer.concat([header, code])]
      }),
    )
  }
}

function cacheOf(file: string): string {
  return `${file}.${process.version}-${process.arch}.cache`
}

/** Returns a file's cached code, or null if the cache is missing, corrupted or out of date. */
function readCode(cache: string, text: Buffer): Buffer | null {
  if (!existsSync(cache)) return null
  const bytes = readFileSync(cache)
  if (bytes.length < HEADER_BYTES) return null
  const code = bytes.subarray(HEADER_BYTES)
  const isSame = crc32(text) === bytes.readUInt32LE(0) && crc32(code) === bytes.readUInt32LE(4)
  return isSame ? code : null
}
