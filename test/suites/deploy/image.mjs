// Builds deploy/Dockerfile with buildah, and follows the `docker build` and `docker run` commands of the manual. The
// container and its host each have a network namespace, so a node that listens only on loopback is not reachable.
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { LocalProcess } from '../../../dist/cli/local/process.js'
import { commitBaseImage } from './base-image.mjs'

const PAGE = readFileSync('docs/first-start.md', 'utf8').replace(/\\\n/g, '')
const [BASE] = /(?<=^FROM )\S+/m.exec(readFileSync('deploy/Dockerfile', 'utf8'))
const HOST = `quorate-host-${process.pid}`
const CONTAINER = `quorate-container-${process.pid}`
const CONTAINER_ADDRESS = '172.17.0.2'
/** Forwards a published port, as Docker's proxy does. */
const PROXY = `
  const [host, port, containerPort] = process.argv.slice(1)
  const forward = (socket) =>
    stream.pipeline(socket, net.connect(containerPort, '${CONTAINER_ADDRESS}'), socket, () => {})
  net.createServer(forward).listen(port, host, () => console.log('listening'))`

const run = (program, ...args) =>
  execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' }).trim()
const ip = (line) => run('ip', ...line.split(' '))
const within = (namespace) => ['ip', 'netns', 'exec', namespace]
const printed = (command) => RegExp(`^ +docker ${command} (.*)`, 'm').exec(PAGE)[1].split(/ +/)

export async function image(folder, report) {
  const storage = ['--root', join(folder, 'storage'), '--runroot', join(folder, 'run')]
  // Overlay mounts are unavailable if the suite itself runs in a container.
  const command = ['buildah', ...storage, '--storage-driver', 'vfs']
  const buildah = (...args) => run(...command, ...args)
  commitBaseImage(buildah, BASE)
  buildah('build', '--isolation', 'chroot', '--pull-never', ...printed('build'))

  const { publish, volume, tag, args } = dockerRun()
  const { config } = JSON.parse(buildah('inspect', '--type', 'image', tag)).OCIv1
  const container = buildah('from', '--pull-never', tag)
  const inContainer = (...words) => [
    ...[...within(CONTAINER), ...command, 'run', '--isolation', 'chroot'],
    ...[container, '--', ...words],
  ]
  const fromHost = (...words) =>
    run(...within(HOST), process.execPath, resolve('bin/quorate.js'), ...words)
  const get = (key) => ['get', key, '--print-value-only']

  const proxy = [...within(HOST), process.execPath, '--eval', PROXY, ...publish.split(':')]
  await withNetwork(async (start) => {
    await start(proxy).logs('listening')
    await start(inContainer(...config.Entrypoint, ...args)).logs('ready to serve client requests')
    run(...inContainer('quorate', 'put', 'hello', 'image'))
    report('image: a put and a get', run(...inContainer('quorate', ...get('hello'))), 'image')
    fromHost('put', 'hello', 'host')
    report('image: reachable from the host', fromHost(...get('hello')), 'host')
    const page = run(...within(HOST), 'curl', '--fail', 'http://127.0.0.1:2379/readyz')
    report('image: ready over HTTP', page, 'ok')
    report('image: runs as the user node', run(...inContainer('id', '-un')), 'node')
    // Buildah creates the volumes that the image declares, as Docker does for a new named volume.
    const [, mountPoint] = volume.split(':')
    report('image: the example mounts its volume', Object.keys(config.Volumes).join(), mountPoint)
    const files = run(...inContainer('ls', mountPoint)).split('\n')
    report('image: data on the volume', files.includes('node.json'), true)
  })
}

/** Parses the manual's `docker run`. A flag that the suite does not emulate is an error. */
function dockerRun() {
  const words = printed('run')
  const at = words.findIndex((word) => /^quorate:[0-9]/.test(word))
  const text = { type: 'string' }
  const options = { detach: { type: 'boolean' }, publish: text, volume: text }
  const { values } = parseArgs({ args: words.slice(0, at), options })
  return { ...values, tag: words[at], args: words.slice(at + 1) }
}

/** Connects the two namespaces while `act` runs. Afterwards, it kills the processes in them. */
async function withNetwork(act) {
  const [namespaces, processes] = [[], []]
  try {
    for (const name of [HOST, CONTAINER]) {
      ip(`netns add ${name}`)
      namespaces.push(name)
    }
    ip(`-n ${HOST} link add eth0 type veth peer name eth0 netns ${CONTAINER}`)
    ip(`-n ${HOST} address add 172.17.0.1/24 dev eth0`)
    ip(`-n ${CONTAINER} address add ${CONTAINER_ADDRESS}/24 dev eth0`)
    for (const name of namespaces)
      for (const link of ['lo', 'eth0']) ip(`-n ${name} link set ${link} up`)
    await act((command) => processes[processes.push(new LocalProcess(command)) - 1])
  } finally {
    for (const name of namespaces) {
      // Buildah starts the node through several processes.
      const pids = ip(`netns pids ${name}`).match(/[0-9]+/g) ?? []
      if (pids.length > 0) spawnSync('kill', ['-KILL', ...pids])
      ip(`netns delete ${name}`)
    }
    await Promise.all(processes.map((one) => one.ended))
  }
}
