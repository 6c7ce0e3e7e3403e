// The ways to install Quorate. Each fills an empty folder, and returns the package's folder and the command `quorate`.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const CHECKOUT = resolve(import.meta.dirname, '../../..')

const run = (cwd, command, ...args) =>
  execFileSync(command, args, { cwd, encoding: 'utf8', stdio: 'pipe' })

export const INSTALLS = {
  /** The current build. */
  tarball(folder, ...installFlags) {
    const flags = ['--silent', '--ignore-scripts', '--pack-destination', folder]
    const name = run(CHECKOUT, 'npm', 'pack', ...flags)
      .trim()
      .split('\n')
      .at(-1)
    return npmInstall(folder, ...installFlags, `./${name}`)
  },

  /** The last commit, which npm builds. */
  git(folder) {
    return npmInstall(folder, '--allow-git=root', `git+${pathToFileURL(clone(folder))}`)
  },

  /** The last commit. Without a container engine, this runs the first stage and the copies and links of the second. */
  Dockerfile(folder) {
    const build = clone(folder)
    rmSync(join(build, '.git'), { recursive: true })
    const [, first, second] = readFileSync(join(build, 'deploy/Dockerfile'), 'utf8').split(
      /^FROM /m,
    )
    for (const [, command] of first.matchAll(/^RUN (.*)/gm)) run(build, 'sh', '-c', command)
    for (const [, sources, target] of second.matchAll(/^COPY --from=build (.*) (\S+)$/gm))
      for (const source of sources.split(' ')) {
        const to = join(folder, target, target.endsWith('/') ? basename(source) : '')
        cpSync(source.replace('/quorate', build), to, { recursive: true, verbatimSymlinks: true })
      }
    for (const [, target, link] of second.matchAll(/ln -s (\S+) (\S+)/g)) {
      mkdirSync(dirname(join(folder, link)), { recursive: true })
      symlinkSync(join(folder, target), join(folder, link))
    }
    rmSync(build, { recursive: true })
    return { home: join(folder, 'opt/quorate'), quorate: join(folder, 'usr/local/bin/quorate') }
  },
}

function clone(folder) {
  run(folder, 'git', 'clone', CHECKOUT, 'clone')
  return join(folder, 'clone')
}

function npmInstall(folder, ...args) {
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  run(folder, 'npm', 'install', '--no-audit', '--no-fund', ...args)
  const modules = join(folder, 'node_modules')
  return { home: join(modules, 'quorate'), quorate: join(modules, '.bin/quorate') }
}
