// One run of a container: process 1 of new PID, mount and UTS namespaces, in the network namespace of its pod.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expand } from './environment.mjs'

/** The user `node` of the base image, and its group. */
const NODE = 1000
const KILLED = 137

export async function startContainer({ pod, spec, image, variables, sandbox, log }) {
  const security = { ...pod.spec.securityContext, ...spec.securityContext }
  const hostname = pod.spec.hostname ?? pod.metadata.name
  const env = { ...image.env, HOSTNAME: hostname, ...variables }
  const asUser = userOf(security, image)
  const mounts = (spec.volumeMounts ?? []).map(({ name, mountPath, subPath = '', readOnly }) => {
    const volume = sandbox.volumes[name]
    return {
      path: join(volume.path, subPath),
      target: mountPath,
      readOnly: readOnly || volume.readOnly,
    }
  })
  const expanded = (words) => words?.map((word) => expand(word, variables))
  const args = [
    ...[`--net=${sandbox.network.file}`, 'bwrap', '--info-fd', '3'],
    ...['--unshare-pid', '--as-pid-1', '--unshare-uts', '--hostname', hostname],
    ...image.root,
    ...[...image.mounts, ...sandbox.files, ...mounts].flatMap(bind),
    ...(security.readOnlyRootFilesystem ? ['--remount-ro', '/'] : []),
    ...['--chdir', spec.workingDir ?? image.workingDir],
    ...asUser,
    ...(expanded(spec.command) ?? image.entrypoint),
    ...(expanded(spec.args) ?? (spec.command ? [] : image.cmd)),
  ]
  const output = openSync(log, 'a')
  const child = spawn('nsenter', args, { env, stdio: ['ignore', output, output, 'pipe'] })
  closeSync(output)
  const ended = new AbortController()
  const exited = once(child, 'exit').then(([code]) => {
    ended.abort()
    return code ?? KILLED
  })
  const { 'child-pid': pid } = await json(child.stdio[3])
  const kill = (signal) => {
    try {
      if (!ended.signal.aborted) process.kill(pid, signal)
    } catch (error) {
      if (error.code !== 'ESRCH') throw error
    }
  }
  return {
    exited,
    ended: ended.signal,
    /** The words before a command that is to run in the container. */
    enter: [
      ...['env', '--ignore-environment', ...Object.entries(env).map((pair) => pair.join('='))],
      ...['nsenter', `--target=${pid}`, '--all', '--root', '--wd', ...asUser],
    ],
    kill,
    async stop(graceSeconds) {
      kill(graceSeconds > 0 ? 'SIGTERM' : 'SIGKILL')
      const timer = setTimeout(() => kill('SIGKILL'), graceSeconds * 1000)
      await exited
      clearTimeout(timer)
    },
  }
}

/** Without `--dir`, only root could enter the folders above the target. */
function bind({ path, target, readOnly }) {
  return ['--dir', dirname(target), readOnly ? '--ro-bind' : '--bind', path, target]
}

/** The command that runs another as the container's user, without capabilities. */
function userOf({ runAsUser, runAsGroup, runAsNonRoot, fsGroup, supplementalGroups = [] }, image) {
  const numeric = runAsUser ?? Number.parseInt(image.user, 10)
  if (runAsNonRoot && !numeric) throw new Error('runAsNonRoot needs a numeric user other than 0')
  const user = Number.isNaN(numeric) ? NODE : numeric
  const group = runAsGroup ?? (user === NODE ? NODE : 0)
  const groups = [fsGroup ?? group, ...supplementalGroups]
  return [
    'setpriv',
    `--reuid=${user}`,
    `--regid=${group}`,
    `--groups=${groups}`,
    '--inh-caps=-all',
    '--no-new-privs',
    '--',
  ]
}
