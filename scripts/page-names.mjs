// Finds the files, flags and commands that a page names although they do not exist. Needs `tsc -b`.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildProgram } from '../dist/cli/program/program.js'
import { ETCD_FLAGS } from '../dist/cli/serve/etcd-flags.js'

const FOLDERS = [
  ...['.ci', '.github', 'bench', 'bin', 'deploy', 'docs', 'examples'],
  ...['proto', 'scenarios', 'scripts', 'src', 'test', 'web'],
]
/** Flags of other programs that a page names without their command. */
const FOREIGN_FLAGS = {
  esbuild: ['--packages'],
  pm2: ['--instances'],
  etcd: ['--config', '--peer-election-timeout'],
  'kube-apiserver': ['--etcd-servers', '--etcd-cafile', '--etcd-certfile', '--etcd-keyfile'],
}
const FLAG = /(?<![\w-])--[a-z][a-z0-9-]*[a-z0-9](?![\w*-])/g
const CODE_BLOCK = /^ *```[\s\S]*?^ *```|^ {4}.*(?:\n {4}.*)*/gm
/** Ends before a comment, a redirection, another command, or the command that `lock` runs. */
const COMMAND = /^ *(?:\$ )?(?:npx )?quorate ([a-z].*?)(?= -- | [#|>&]|;|$)/gm

const root = resolve(import.meta.dirname, '..')
const paths = [
  ...readdirSync(root),
  ...FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  ),
].map((path) => path.replaceAll('\\', '/'))
const etcdFlags = ETCD_FLAGS.map((name) => `--${name}`)
// `serve` declares a flag of etcd only if it is given.
const program = buildProgram(() => {}, etcdFlags)
const knownFlags = new Set([
  ...flagsBelow(program),
  ...Object.values(FOREIGN_FLAGS).flat(),
  ...process.allowedNodeEnvironmentFlags,
  ...paths.filter(isScript).flatMap(flagsOfScript),
])

/** Returns one line for each problem in the text of a page. */
export function unknownNames(text) {
  const code = (text.match(CODE_BLOCK) ?? []).join('\n').replaceAll('\\\n', ' ')
  const spans = [...text.replace(CODE_BLOCK, '').matchAll(/`([^`]+)`/g)].map(([, span]) =>
    span.replace(/\s+/g, ' '),
  )
  const files = spans.flatMap((span) => span.split(' ')).filter((word) => isMissing(word, code))
  const flags = spans
    .filter((span) => span.startsWith('--'))
    .flatMap((span) => span.match(FLAG) ?? [])
    // A flag of another program may be explained beside an example of it.
    .filter((flag) => !knownFlags.has(flag) && !code.match(FLAG)?.includes(flag))
  const commands = [...[code, ...spans].join('\n').matchAll(COMMAND)]
  return [
    ...files.map((file) => `no such file: ${file}`),
    ...flags.map((flag) => `no such flag: ${flag}`),
    ...commands.flatMap(([, line]) => commandProblems(line)),
  ]
}

function isMissing(word, code) {
  if (!/^(\w|\.\w+\/)[\w./-]*$/.test(word)) return false
  const isInFolder = FOLDERS.some((folder) => word.startsWith(`${folder}/`))
  // A script without a folder, or a file that the page's examples use, is the reader's own.
  const isSource = /\.(tsx?|proto|md)$|\/.*\.mjs$/.test(word) && !code.includes(word)
  if (!isInFolder && !isSource) return false
  // `src/NAME.js` and `src/x.js` stand for any name.
  if (/[A-Z]{4}|\/x\./.test(word) && !word.endsWith('.md')) return false
  // Pages leave out the first folders where the context gives them.
  const end = `/${word.replace(/\/$/, '')}`
  return !word.startsWith('dist/') && !paths.some((path) => `/${path}`.endsWith(end))
}

function commandProblems(line) {
  let command = program
  let name = 'quorate'
  for (const word of line.split(/ +/)) {
    if (command.commands.length === 0 || !/^[a-z][a-z-]*$/.test(word) || word === 'help') break
    const next = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word))
    if (next === undefined && command.registeredArguments.length > 0) break
    name += ` ${word}`
    if (next === undefined) return [`no such command: ${name}`]
    command = next
  }
  const accepted = flagsBelow(command)
  // A quoted argument may be a command with flags of its own, as for `member propose`.
  return (line.replace(/ '[^']*'/g, '').match(FLAG) ?? [])
    .filter((flag) => !accepted.includes(flag))
    .map((flag) => `no such flag: ${name} ${flag}`)
}

function flagsBelow({ options, commands }) {
  return ['--help', ...options.map(({ long }) => long), ...commands.flatMap(flagsBelow)]
}

function isScript(path) {
  return /^(bench|examples|scripts|test)\/.*(\.mjs|\/run\.ts)$|^\.ci\/(run|long)$/.test(path)
}

/** Returns the flags in its first comment, and the options that it gives to `parseArgs`. */
function flagsOfScript(path) {
  const text = readFileSync(join(root, path), 'utf8')
  const [usage] = /^(?:(?:#|\/\/|\/\*| \*).*\n)*/.exec(text)
  const options = [...text.matchAll(/([\w-]+)'?: \{ type: '(?:string|boolean)'/g)]
  return [...(usage.match(FLAG) ?? []), ...options.map(([, name]) => `--${name}`)]
}
