/** Shows and interrupts what code does to a real folder through `node:fs`. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, relative, sep } from 'node:path'
import { expect, onTestFinished } from 'vitest'

/** Returns a folder that ends with the test. Each of these files contains its own name. */
export function folderWith(...files: string[]): string {
  const root = fs.mkdtempSync(join(tmpdir(), 'quorate-steps-'))
  onTestFinished(() => fs.rmSync(root, { recursive: true, force: true }))
  for (const file of files) {
    fs.mkdirSync(dirname(join(root, file)), { recursive: true })
    fs.writeFileSync(join(root, file), file)
  }
  return root
}

/** Returns the renames, removals and syncs that `work` begins in the folder, as in `rename a b`. */
export async function stepsOf(root: string, work: () => unknown): Promise<string[]> {
  const steps: string[] = []
  await observe(root, work, (step) => steps.push(step))
  return steps
}

/**
 * Yields a new folder for each rename and removal of `work`, as a crash just before that step leaves it.
 * The step fails, and so do all later ones, so `work` cannot tidy up.
 */
export async function* afterEachCrash(
  prepare: () => string | Promise<string>,
  work: (root: string) => Promise<unknown>,
): AsyncGenerator<string> {
  for (let allowed = 0; ; allowed++) {
    const root = await prepare()
    let steps = 0
    const count = (step: string): void => {
      // The system ends the locks of a process that has crashed.
      if (step.startsWith('sync') || step.endsWith('lock')) return
      if (++steps > allowed) throw new Error(`crashed before: ${step}`)
    }
    await observe(root, () => work(root), count).catch((error) => {
      if (steps <= allowed) throw error
    })
    expect(steps, 'the number of steps').toBeGreaterThan(0)
    if (steps <= allowed) return
    yield root
  }
}

type Call = (...args: unknown[]) => unknown

/** Calls `before` for each step of `work`. If it throws, the step fails with that error. */
export async function observe(
  root: string,
  work: () => unknown,
  before: (step: string) => void,
): Promise<void> {
  const undo: (() => void)[] = []
  const opened = new Map<unknown, unknown>()
  const note = (verb: string, ...paths: unknown[]): void => {
    if (!String(paths[0]).startsWith(root)) return
    const names = paths.map((path) => relative(root, String(path)).replaceAll(sep, '/') || '.')
    before([verb, ...names].join(' '))
  }
  const replace = (owner: object, name: string, by: (real: Call) => Call): void => {
    const real = Reflect.get(owner, name)
    if (real === undefined) return
    Reflect.set(owner, name, by(real))
    undo.push(() => Reflect.set(owner, name, real))
  }
  const notes: Record<string, Call> = {
    rename: (from, to) => {
      note('rename', from, to)
      for (const [fd, path] of opened) if (path === from) opened.set(fd, to)
    },
    unlink: (path) => note('remove', path),
    fsync: (fd) => note('sync', opened.get(fd)),
    fdatasync: (fd) => note('sync', opened.get(fd)),
  }
  const promised: Record<string, Call> = {
    rm: (path) => note('remove', path),
  }
  for (const [name, first] of Object.entries({ ...notes, ...promised }))
    replace(fs.promises, name, (real) => async (...args) => {
      first(...args)
      return real(...args)
    })
  for (const [name, first] of Object.entries(notes)) {
    // Only lock files and outdated backups are unlinked synchronously.
    if (name !== 'unlink')
      replace(fs, `${name}Sync`, (real) => (...args) => {
        first(...args)
        return real(...args)
      })
    replace(fs, name, (real) => (...args) => {
      try {
        first(...args)
      } catch (error) {
        return setImmediate(args.at(-1) as Call, error)
      }
      // A real sync would only take time.
      return name.endsWith('sync') ? setImmediate(args.at(-1) as Call, null) : real(...args)
    })
  }
  replace(fs, 'open', (real) => (...args) => {
    const done = args.pop() as Call
    return real(...args, (error: unknown, fd: number) => {
      opened.set(fd, args[0])
      done(error, fd)
    })
  })
  replace(fs.promises, 'open', (real) => async (path, ...rest) => {
    const handle = await real(path, ...rest)
    opened.set(Object(handle).fd, path)
    return handle
  })
  replace(fs, 'openSync', (real) => (path, ...rest) => {
    const fd = real(path, ...rest)
    opened.set(fd, path)
    return fd
  })
  syncBuiltinESMExports()
  try {
    await work()
  } finally {
    for (const one of undo) one()
    syncBuiltinESMExports()
  }
}
