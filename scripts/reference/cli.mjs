// The reference of the commands, from the definitions that also give `--help`.
import { Command, Option } from 'commander'
import { EXAMPLES } from '../../dist/cli/program/help.js'
import {
  clientOptions,
  env,
  hexOption,
  nodesOptions,
  submitterOptions,
  writeOutOption,
} from '../../dist/cli/program/options.js'
import { buildProgram } from '../../dist/cli/program/program.js'
import { tablesOptions } from '../../dist/cli/program/tables.js'
import { code, fenced, page, paragraph, table } from './markdown.mjs'

const HEAD = ['flag', 'default', 'meaning']
/** Flags that many commands have. Each set is described once. */
const SHARED = {
  Connection: clientOptions(new Command()).options,
  'PBFT keys': submitterOptions(new Command()).options,
  'PBFT addresses': nodesOptions(new Command()).options.filter(({ description }) =>
    description.startsWith('PBFT'),
  ),
  'Reaching tables': tablesOptions(new Command()).options,
  Output: [writeOutOption()],
  Bytes: [hexOption()],
}

export function cliPage() {
  // It would show as a default.
  delete process.env.QUORATE_DEFAULT_DATA_DIR
  const commands = commandsOf(buildProgram(() => {}))
  return page(
    '# Commands',
    '<!-- Written by `npm run gen` from src/cli/program. -->',
    paragraph(`Each command prints its part of this page with \`--help\`, and \`quorate --version\` prints the version.
      All commands share their [exit codes](lifecycle.md#exit-codes). A flag with a † can also be set in the environment:
      \`--dial-timeout\` as \`QUORATE_DIAL_TIMEOUT\`.`),
    table(
      ['command', 'purpose'],
      commands.map((one) => [link(one.name()), one.description()]),
    ),
    '## Shared flags',
    Object.entries(SHARED).map(([title, options]) => [
      `### ${title}`,
      table(HEAD, options.map(rowOf)),
    ]),
    commands.map((command) => sectionOf(command, [command.name()])),
  )
}

function sectionOf(command, words) {
  const name = words.join(' ')
  const children = commandsOf(command)
  const isGroup = children.length > 0 && command.options.length === 0
  const usage = command.usage().replace(/\[(options|command)\] ?/g, '')
  return [
    `${words.length === 1 ? '##' : '###'} ${name}`,
    paragraph(`${command.description().replace(/^./, (first) => first.toUpperCase())}.`),
    isGroup ? '' : fenced('sh signature', `quorate ${name} ${usage}`.trimEnd()),
    name === 'serve' ? serveFlags(command) : flagsOf(command),
    name in EXAMPLES ? fenced('sh', EXAMPLES[name].join('\n')) : '',
    children.map((child) => sectionOf(child, [...words, child.name()])),
  ]
}

function serveFlags({ options }) {
  const names = ['--check-config', '--config-file', '--machine', '--accept-replayed-state']
  const own = options.filter(({ long }) => names.includes(long))
  return [
    'The settings of a node have [a page of their own](flags.md). Further flags:',
    table(HEAD, own.map(rowOf)),
  ]
}

function flagsOf(command) {
  const rows = command.options.filter(({ hidden }) => !hidden).map(rowOf)
  const has = (list, row) => list.some((one) => one.join() === row.join())
  const sets = Object.keys(SHARED).filter((title) =>
    SHARED[title].every((option) => has(rows, rowOf(option))),
  )
  const shared = sets.flatMap((title) => SHARED[title].map(rowOf))
  const described = command.registeredArguments.filter(({ description }) => description !== '')
  return [
    table(
      ['argument', 'meaning'],
      described.map((one) => [code(one.name()), meaningOf(one)]),
    ),
    table(
      HEAD,
      rows.filter((row) => !has(shared, row)),
    ),
    sets.length === 0 ? '' : `Shared flags: ${sets.map(link).join(', ')}.`,
  ]
}

function rowOf(option) {
  const { flags, mandatory, argChoices, defaultValue, defaultValueDescription } = option
  const [, description, inWords = ''] = /^(.*?)(?: \(default: (.*)\))?$/s.exec(option.description)
  const shown = mandatory ? 'required' : String(defaultValueDescription ?? defaultValue ?? inWords)
  return [code(flags) + variableOf(option), shown, meaningOf({ description, argChoices })]
}

function variableOf({ flags, envVar }) {
  if (envVar === undefined) return ''
  return envVar === env(new Option(flags)).envVar ? ' †' : `, ${code(envVar)}`
}

function meaningOf({ description, argChoices }) {
  const text = description.replace(/[*<]/g, '\\$&')
  return argChoices === undefined ? text : `${text} (${argChoices.map(code).join(', ')})`
}

function commandsOf(command) {
  return command
    .createHelp()
    .visibleCommands(command)
    .filter((one) => one.name() !== 'help')
}

function link(heading) {
  return `[${heading}](#${heading.toLowerCase().replaceAll(' ', '-')})`
}
