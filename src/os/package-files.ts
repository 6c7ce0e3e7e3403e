/**
 * Locates files that a bundler cannot include: native addons, and this package's own files. The
 * names are resolved at run time, because a bundler would fail if it tried to follow them.
 */

/**
 * Returns the path of a module that this package depends on, or of its own `quorate/package.json`.
 * Null if it is not installed. A bundle looks beside itself, and in the project of the main script.
 */
export function resolveInstalled(name: string): string | null {
  const inProject = () => resolveFrom(process.argv[1], 'quorate/package.json')
  return resolveFrom(import.meta.url, name) ?? resolveFrom(inProject(), name)
}

/** Returns the exports of a module. Throws if it is not installed, or has no build for this system. */
export function requireInstalled(name: string): unknown {
  const file = resolveInstalled(name)
  if (file === null) throw new Error(`${name} is not installed`)
  return requireFrom(file)(file)
}

function resolveFrom(base: string | null | undefined, name: string): string | null {
  try {
    return base ? requireFrom(base).resolve(name) : null
  } catch {
    return null
  }
}

function requireFrom(base: string): NodeJS.Require {
  return process.getBuiltinModule('node:module').createRequire(base)
}
