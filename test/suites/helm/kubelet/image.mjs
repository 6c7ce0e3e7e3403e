// An image as arguments of bubblewrap (`root`), files to mount, and the defaults of its containers.
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'

/** This machine's programs and libraries, with the program `node`, stand in for Node's image. */
export function baseImage(node) {
  return {
    root: [
      ...['/usr', '/bin', '/sbin', '/lib', '/lib64'].flatMap((path) => [
        '--ro-bind-try',
        path,
        path,
      ]),
      ...['--tmpfs', '/usr/local', '--dir', '/usr/local/bin'],
      ...['--proc', '/proc', '--dev', '/dev', '--perms', '1777', '--dir', '/tmp'],
    ],
    mounts: [{ path: node, target: '/usr/local/bin/node', readOnly: true }],
    env: { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/home/node' },
    workingDir: '/',
  }
}

/** Follows the last stage of a Dockerfile. A built `context` replaces the stage before; of RUN, only links count. */
export function buildImage(images, context, file) {
  const stage = readFileSync(join(context, file), 'utf8')
    .split(/^(?=FROM )/m)
    .at(-1)
  const all = (word) =>
    [...stage.matchAll(new RegExp(`^${word} (.*)`, 'gm'))].map(([, rest]) => rest)
  const [from] = all('FROM')
  const base = images.get(from)
  if (base === undefined) throw new Error(`${file}: there is no image ${from}`)
  const copies = all('COPY').flatMap((line) => {
    const sources = line.split(' ').filter((word) => !word.startsWith('--'))
    const target = sources.pop()
    return sources.map((source) => ({
      path: join(context, source.replace(/^\/quorate/, '')),
      target: target.endsWith('/') ? target + basename(source) : target,
      readOnly: true,
    }))
  })
  const links = [...stage.matchAll(/ln -s (\S+) (\S+)/g)].flatMap(([, target, link]) => [
    '--symlink',
    target,
    link,
  ])
  const variables = all('ENV').flatMap((line) => line.split(' ').map((one) => one.split(/=(.*)/)))
  return {
    root: [...base.root, ...links],
    mounts: [...base.mounts, ...copies],
    env: { ...base.env, ...Object.fromEntries(variables) },
    user: all('USER').at(-1) ?? base.user,
    entrypoint: JSON.parse(all('ENTRYPOINT').at(-1)),
    cmd: JSON.parse(all('CMD').at(-1) ?? '[]'),
    workingDir: all('WORKDIR').at(-1) ?? base.workingDir,
  }
}
