// Checks blocks of shell commands, and runs none of them.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { normalizeArguments } from '../../dist/cli/parse/arguments.js'
import { buildProgram } from '../../dist/cli/program/program.js'
import { ROOT } from './read.mjs'

/** An indented block that begins with none of these is taken for something else, which needs a language. */
const PROGRAMS =
  `quorate bin/etcd .ci/run .ci/long npm npx node git etcd etcdctl etcdutl kubectl kubeadm helm docker
  systemctl journalctl curl jq sed cat echo printf export cd cp mv rm mkdir chmod chown kill sudo ssh scp rsync
  python3 grpcurl for`.split(/\s+/)
/** Quotes, a substitution, an operator, or other characters. */
const WORD = /#.*|\n|[|;&]+|\d?[<>]+(?:&\d)?|(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s|;&<>])+/g
/** The reader replaces it, so any value may stand there. */
const PLACEHOLDER = /^[A-Z_]+$|\$|^\.\.\.$/
/** Ends the command line's work just before the command would run. */
const PARSED = new Error('parsed')

const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

export async function commandProblems({ language, text }) {
  if (language === 'console' && !/^\$ /m.test(text)) return ['no line begins with "$ "']
  const commands = commandsOf(text)
  const [first] = commands[0] ?? ['#']
  if (language === 'indented' && !PROGRAMS.includes(first) && !first.startsWith('--'))
    return [`"${first}" is no known program: put the block into a fence with its language`]
  return await problemsOf(commands, (words) => scriptProblem(words) ?? quorateProblem(words))
}

/** Checks only the `quorate` commands of a block. */
export function quorateProblems({ text }) {
  return problemsOf(commandsOf(text), quorateProblem)
}

async function problemsOf(commands, check) {
  const problems = []
  for (const words of commands) {
    const problem = await check(words)
    if (problem !== undefined) problems.push(`${words.join(' ')}: ${problem}`)
  }
  return problems
}

/** Returns the words of each command, without variables before it, redirections, and the times of a crontab. */
function commandsOf(block) {
  const joined = block.replaceAll('\\\n', ' ')
  // After a prompt, the other lines are output.
  const text = joined.match(/(?<=^\$ ).*/gm)?.join('\n') ?? joined
  const commands = [[]]
  const words = text.replace(/^([\d*/,-]+ ){5}/gm, '').match(WORD) ?? []
  for (let at = 0; at < words.length; at++) {
    const word = words[at]
    const command = commands.at(-1)
    if (/^[\n|;&#]/.test(word)) commands.push([])
    else if (/^\d?[<>]/.test(word)) at += word.includes('&') ? 0 : 1
    else if (command.length > 0 || !/^[A-Z_]+=/.test(word))
      command.push(word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'))
  }
  return commands.filter((command) => command.length > 0)
}

function scriptProblem([program, ...args]) {
  const [verb, name] = args.filter((word) => !word.startsWith('-'))
  if (program === 'npm' && verb === 'run' && /^(test|start):/.test(name) && !(name in scripts))
    return 'no such script'
  if (program === 'node' && /^(bench|examples|scripts|test)\//.test(verb))
    return existsSync(join(ROOT, verb)) ? undefined : 'no such file'
}

/** Returns what the command line would say about these arguments. */
async function quorateProblem(words) {
  const args = argumentsOf(words)
  if (args === undefined) return
  const program = buildProgram(() => {}, args).hook('preAction', () => {
    throw PARSED
  })
  prepare(program)
  try {
    const given = args.at(-1) === '...' && !args.at(-2).startsWith('--') ? args.slice(0, -1) : args
    await program.parseAsync(normalizeArguments(program, given), { from: 'user' })
  } catch (error) {
    if (error !== PARSED && error.exitCode !== 0) return error.message.replace(/^error: /, '')
  }
}

function argumentsOf(words) {
  if (words[0] === 'bin/etcd') return ['serve', ...words.slice(1)]
  // Elsewhere, `quorate` is the name of a release or of a StatefulSet.
  const at = words.findIndex(
    (word, i) =>
      word === 'quorate' && [undefined, 'npx', 'sudo', 'do', '--'].includes(words[i - 1]),
  )
  return at === -1 ? undefined : words.slice(at + 1)
}

/** Makes a command silent, and lets it accept placeholders. */
function prepare(command) {
  command.configureOutput({ writeOut() {}, writeErr() {}, outputError() {} })
  // Otherwise it would look for them in the cluster file.
  command.setOptionValue('endpoints', '')
  for (const one of [...command.options, ...command.registeredArguments]) {
    const { parseArg } = one
    if (parseArg !== undefined)
      one.argParser((word, last) =>
        PLACEHOLDER.test(word) ? last : parseArg.call(one, word, last),
      )
  }
  command.commands.forEach(prepare)
}
