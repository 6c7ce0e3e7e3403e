// Compiles blocks in one run of the compiler. Each is a module, in which its lines have the same numbers as in its page.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, posix } from 'node:path'
import { parseSync } from 'rolldown/utils'
import { ENTRY_POINTS } from '../entry-points.mjs'
import { ROOT } from './read.mjs'

const read = (path) => readFileSync(join(ROOT, path), 'utf8')
const CONTEXT_FILE = 'scripts/blocks/context.ts'
const CONTEXT = read(CONTEXT_FILE)

/** By page: whether a suite of .ci/long runs this block. */
const SUITES = {
  'README.md': ({ file }) => file !== undefined,
  'docs/tutorial.md': ({ file }) => file !== undefined,
  'docs/pbft.md': () => true,
  'docs/library/define-machine.md': ({ text }) => read('examples/shop/shop.mjs').includes(text),
  'docs/tables/stacks.md': ({ file }) =>
    read('test/suites/projects/stacks.mjs').includes(`'${file}'`),
  'docs/tables/testing.md': (block, all) =>
    block === all.find(({ page, language }) => page === block.page && language === 'js'),
}
/** JavaScript cannot state the type of a parameter, a caught error or a row. Only a block that is run may lack them. */
const UNTYPED = /^TS70(05|06|19|31|34|53)|^TS18046: 'error'|^TS2365: .* '\{\}'/
/** Only the suite of the page installs these. */
const FRAMEWORK = /^TS2307: Cannot find module '(?!quorate|node:|\.)/
/** A program prints at its top, or after it has opened something. */
const PRINTS = /^console\.log|(openTables|createNode|Client)\(.*console\.log/ms
const UNCHECKED = /(:|\bas|<|,) ?any\b(?! \w)|@ts-(ignore|nocheck)/

const compilerOptions = {
  strict: true,
  noEmit: true,
  allowJs: true,
  checkJs: true,
  skipLibCheck: true,
  allowImportingTsExtensions: true,
  noUncheckedSideEffectImports: true,
  module: 'nodenext',
  moduleDetection: 'force',
  target: 'es2023',
  lib: ['es2023', 'esnext.disposable'],
  types: ['node'],
  paths: Object.fromEntries([
    ['context', ['./context.mts']],
    // The build copies these files into the package.
    ...ENTRY_POINTS.map(({ specifier, module }) => [
      specifier,
      [join(ROOT, `dist/${module}.d.ts`)],
    ]),
  ]),
}

export const isCode = ({ language }) => language === 'ts' || language === 'js'
export const isRunBySuite = (block, all) => SUITES[block.page]?.(block, all) ?? false

/** Returns a line for each problem of today's pages. */
export function codeProblems(given) {
  const blocks = given.map((block) => ({ ...block, isInSuite: isRunBySuite(block, given) }))
  const problems = blocks.flatMap((block) =>
    ruleProblems(block).map((problem) => `${block.page}:${block.line}: ${problem}`),
  )
  if (UNCHECKED.test(CONTEXT)) problems.push(`${CONTEXT_FILE}: turns the types off`)
  return [...problems, ...typeProblems(blocks, CONTEXT)]
}

/** Returns a line for each error of the compiler. `context` is the text of a context.ts. */
export function typeProblems(blocks, context) {
  if (blocks.length === 0) return []
  const modules = blocks.map(moduleOf)
  const sample = { path: 'context.mts', declared: namesIn(parseSync('context.ts', context)) }
  const files = modules.map((module) => [module.path, sourceOf(module, modules, sample)])
  return compile([[sample.path, context], ...files]).flatMap((error) => {
    const [, path, line, message] = /^(.*?)\((\d+),\d+\): error (.*)/s.exec(error) ?? []
    if (path === sample.path) return `${CONTEXT_FILE}:${line}: ${message}`
    const module = modules.find((one) => one.path === path)
    if (module === undefined) return error
    return isExcused(module, message) ? [] : `${module.page}:${line}: ${message}`
  })
}

const isRun = ({ isInSuite, prints }) => isInSuite || prints !== undefined

function moduleOf(block, i) {
  const { language, hidden, text, file } = block
  const isTyped = language === 'ts' || hidden !== ''
  return {
    ...block,
    isWhole: isRun(block) || (file !== undefined && hidden === ''),
    path: `${i}.${file?.endsWith('.cjs') ? 'c' : 'm'}${isTyped ? 'ts' : 'js'}`,
    declared: namesIn(parseSync('block.mts', `${text}\n${hidden}`)),
  }
}

function ruleProblems(block) {
  const { language, text, hidden, prints, isRemote } = block
  const problems = parseSync(`block.m${language}`, text).errors.map(({ message }) => message)
  if (UNCHECKED.test(`${text}\n${hidden}`)) problems.push('it turns the types off')
  if (isRemote && prints !== undefined) problems.push('it names another host, and must not be run')
  const isProgram = hidden === '' && /from 'quorate/.test(text) && PRINTS.test(text)
  if (isProgram && !isRun(block) && !isRemote)
    problems.push('a program needs `<!-- prints: OUTPUT -->` above it, so that it is run')
  return problems
}

function isExcused(block, message) {
  if (block.isInSuite && FRAMEWORK.test(message)) return true
  return block.language === 'js' && isRun(block) && UNTYPED.test(message)
}

/** Returns the names that a module declares or imports at its top. */
function namesIn({ program }) {
  const of = (node) => {
    if (node === null || node === undefined) return []
    if (node.type === 'Identifier') return [node.name]
    if (node.type === 'Property') return of(node.value)
    if (node.type === 'AssignmentPattern') return of(node.left)
    if (node.type === 'RestElement') return of(node.argument)
    if (node.type === 'ExportDefaultDeclaration') return []
    const name = node.declaration ?? node.id ?? node.exported ?? node.local
    const parts = node.declarations ?? node.specifiers ?? node.properties ?? node.elements ?? []
    return name ? of(name) : parts.flatMap(of)
  }
  return [...new Set(program.body.flatMap(of))]
}

/** The block at its own lines. What it gets from other blocks, and gives to them, follows after it. */
function sourceOf(module, modules, sample) {
  const { page, line, hidden, declared, path } = module
  const ofPage = modules.filter((one) => one.page === page)
  const earlier = ofPage.slice(0, ofPage.indexOf(module)).reverse()
  // A page may save a file again, and a file may import one that follows.
  const text = module.text.replace(/(?<=(?:from |import |import\()')\.[^']+/g, (specifier) => {
    const file = posix.join(posix.dirname(module.file ?? ''), specifier)
    const saved = [...earlier, ...ofPage].find((one) => one.file === file)
    return saved === undefined ? specifier : `./${saved.path}`
  })
  const own = `${'\n'.repeat(line - 1)}${text}\n${hidden}\n`
  if (path.endsWith('.cjs')) return own
  // The reference is not read from the top.
  const lenders = module.isWhole
    ? []
    : [...(page.startsWith('docs/reference/api/') ? [] : earlier), sample]
  const imports = [...new Set(own.match(/(?<![\w$]|[^.]\.)[\w$]+/g))].flatMap((name) => {
    const lender = lenders.find((one) => one.declared.includes(name))
    if (lender === undefined || declared.includes(name)) return []
    const exported = lender === sample ? name : `lent_${name}`
    return `import { ${exported} as ${name} } from './${lender.path}'`
  })
  const exports = declared.map((name) => `${name} as lent_${name}`)
  return `${own}${imports.join('; ')}; export { ${exports} }\n`
}

/** Returns the compiler's errors. */
function compile(files) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-blocks-'))
  try {
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'), 'junction')
    for (const [path, text] of files) writeFileSync(join(folder, path), text)
    const config = { compilerOptions, files: files.map(([path]) => path) }
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
    const tsc = [join(ROOT, 'node_modules/typescript/bin/tsc'), '--pretty', 'false']
    const run = spawnSync(process.execPath, tsc, { cwd: folder, encoding: 'utf8' })
    const errors = run.stdout.match(/^\S.*(\n .*)*/gm) ?? []
    if (run.status !== 0 && errors.length === 0) throw new Error(`tsc failed: ${run.stderr}`)
    return errors
  } finally {
    rmSync(folder, { recursive: true })
  }
}
