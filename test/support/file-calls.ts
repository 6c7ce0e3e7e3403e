/** Intercepts every call of `node:fs` on the files below a folder, and lets the real call run. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { relative, resolve, sep } from 'node:path'

export interface FileCall {
  /** Such as `open` or `fsync`, for all three styles of the API. */
  readonly name: string
  /** Relative to the folder, which is `.` itself. A descriptor is resolved to its file. */
  readonly path: string
  /** The new path of a rename. */
  readonly to: string
  /** The flags of `open`. */
  readonly flags: unknown
}

/** Throws to fail the call. A returned function runs once the call has succeeded. */
export type Interceptor = (call: FileCall) => unknown

const NAMES =
  `access appendFile exists fdatasync fstat fsync ftruncate lstat mkdir open read readdir
  readFile rename rm rmdir stat unlink write writeFile writev`.split(/\s+/)

// biome-ignore lint/suspicious/noExplicitAny: the functions of node:fs have many signatures
type Any = any

export async function interceptFiles<T>(
  root: string,
  intercept: Interceptor,
  work: () => T | Promise<T>,
): Promise<T> {
  const opened = new Map<number, string>()
  const undo: (() => void)[] = []
  /** False inside Node's own functions, so that the option `flush` does not count as a sync. */
  let isActive = true
  const nameOf = (path: string) => relative(root, resolve(path)).replaceAll(sep, '/') || '.'

  function begin(name: string, [target, second]: Any[]): (result: Any) => void {
    const path = typeof target === 'number' ? (opened.get(target) ?? '..') : nameOf(String(target))
    const to = name === 'rename' ? nameOf(second) : ''
    const succeeded = path.startsWith('..') ? null : intercept({ name, path, to, flags: second })
    return (result) => {
      if (name === 'open') opened.set(result.fd ?? result, path)
      if (name === 'open' && typeof result === 'object') wrapHandle(result)
      if (name === 'rename')
        for (const [fd, file] of opened)
          if (`${file}/`.startsWith(`${path}/`)) opened.set(fd, to + file.slice(path.length))
      if (typeof succeeded === 'function') succeeded()
    }
  }

  function wrap(owner: Any, key: string, by: (real: Any, args: Any[]) => unknown): void {
    const real = owner[key]
    if (real === undefined) return
    undo.push(() => Reflect.set(owner, key, real))
    owner[key] = new Proxy(real, {
      apply(_, self, args) {
        if (!isActive) return real.apply(self, args)
        isActive = false
        try {
          return by(real.bind(self), args)
        } finally {
          isActive = true
        }
      },
    })
  }

  function wrapPromised(owner: Any, key: string, name: string, ...first: Any[]): void {
    wrap(owner, key, async (real, args) => {
      const end = begin(name, [...first, ...args])
      const result = await real(...args)
      end(result)
      return result
    })
  }

  function wrapHandle(handle: Any): void {
    for (const name of ['appendFile', 'read', 'readFile', 'write', 'writeFile', 'writev'])
      wrapPromised(handle, name, name, handle.fd)
    for (const key of ['datasync', 'stat', 'sync', 'truncate'])
      wrapPromised(handle, key, `f${key}`, handle.fd)
    wrapClose(handle, 'close', handle.fd)
  }

  /** A socket may get the descriptor next, and is also written through `node:fs`. */
  function wrapClose(owner: Any, key: string, fd?: number): void {
    wrap(owner, key, (real, args) => {
      opened.delete(fd ?? args[0])
      return real(...args)
    })
  }

  for (const name of NAMES) {
    wrapPromised(fs.promises, name, name)
    wrap(fs, `${name}Sync`, (real, args) => {
      try {
        const end = begin(name, args)
        const result = real(...args)
        end(result)
        return result
      } catch (error) {
        if (name === 'exists') return false
        throw error
      }
    })
    wrap(fs, name, (real, args) => {
      const done = args.pop()
      let end: (result: unknown) => void
      try {
        end = begin(name, args)
      } catch (error) {
        return void setImmediate(done, error)
      }
      return real(...args, (error: unknown, ...results: unknown[]) => {
        if (!error) end(results[0])
        done(error, ...results)
      })
    })
  }
  for (const key of ['close', 'closeSync']) wrapClose(fs, key)
  syncBuiltinESMExports()
  try {
    return await work()
  } finally {
    // A module that was loaded meanwhile may have kept a wrapper.
    isActive = false
    for (const one of undo) one()
    syncBuiltinESMExports()
  }
}
