// Checks the pages: links and anchors lead somewhere, also in the npm package, lines of prose fit 120 columns, and nothing
// tells the project's history. The files, flags and commands that they name exist, and the index lists each page.
// Also checks the pages, headings and numbered rules that source files cite, and the table of the long suites.
// Needs `tsc -b`.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { unknownNames } from './page-names.mjs'

const COLUMNS_MAX = 120
const HISTORY = /\bat commit [0-9a-f]{7}|\buntil now\b|\bfound by\b|\bno longer\b.*\bused to\b/i
/** A heading is cited by its anchor, or by its words in quotes before or after the page. */
const CITATION =
  /(?:"([^"\\\n]+)\\?" in )?(?<!\w\/)\b(docs\/[\w/-]+\.md)\b(?:#([\w-]+)|, "([^"\n]+)")?/g

const root = resolve(import.meta.dirname, '..')
const { files: packaged } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const problems = []
const RULES_PAGE = 'docs/internals/protocol.md'
const rules = new Set(firstCellsOf(RULES_PAGE))

const below = (folder, name) =>
  readdirSync(join(root, folder), { recursive: true })
    .filter((file) => name.test(file))
    .map((file) => join(folder, file))

const pages = [
  ...readdirSync(root).filter((file) => file.endsWith('.md')),
  ...below('docs', /\.md$/),
  ...below('deploy', /\.md$/),
  'bench/README.md',
  'scenarios/README.md',
  'test/README.md',
  'test/mutants/README.md',
]
for (const page of pages) checkPage(page)
for (const folder of [
  'bin',
  'src',
  'web',
  'deploy',
  'test',
  'scripts',
  'bench',
  'examples',
  'scenarios',
  'proto',
])
  for (const file of below(folder, /\.(tsx?|[cm]?js|proto|txt|yaml|tpl|service|conf)$|Dockerfile$/))
    checkCitations(file)
checkIndex()
checkSuites()

if (problems.length > 0) {
  console.log(problems.join('\n'))
  process.exit(1)
}

function checkPage(page) {
  const text = readFileSync(join(root, page), 'utf8')
  // The changelog also names what was removed.
  if (page !== 'CHANGELOG.md')
    for (const problem of new Set(unknownNames(text))) problems.push(`${page}: ${problem}`)
  checkRules(page, text)
  let inCode = false
  text.split('\n').forEach((line, at) => {
    const where = `${page}:${at + 1}`
    if (line.startsWith('```')) inCode = !inCode
    if (inCode || line.startsWith('    ')) return
    const inTable = line.startsWith('|')
    if (!inTable && line.length > COLUMNS_MAX) problems.push(`${where}: ${line.length} columns`)
    if (HISTORY.test(line)) problems.push(`${where}: tells history: ${line.trim()}`)
    for (const [, target] of line.matchAll(/\]\(([^)\s]+)\)/g)) checkLink(page, where, target)
  })
}

function checkLink(page, where, target) {
  if (/^[a-z]+:/.test(target)) return
  const [path, anchor] = target.split('#')
  const file = path === '' ? join(root, page) : resolve(root, dirname(page), path)
  if (!existsSync(file)) return problems.push(`${where}: no such file: ${target}`)
  // The README is the map of the repository, too.
  const isMap = page === 'README.md' && path.startsWith('src/')
  if (!isMap && isPackaged(join(root, page)) && !isPackaged(file))
    return problems.push(
      `${where}: not in the npm package: ${target}; name the path without a link, or add it to "files"`,
    )
  if (anchor === undefined || !file.endsWith('.md')) return
  if (!anchorsOf(file).has(anchor)) problems.push(`${where}: no such heading: ${target}`)
}

function isPackaged(file) {
  const path = relative(root, file).replaceAll('\\', '/')
  return packaged.some((entry) => path === entry || path.startsWith(`${entry}/`))
}

function anchorsOf(file) {
  const headings = readFileSync(file, 'utf8').matchAll(/^#+ (.+)$/gm)
  return new Set([...headings].map(([, heading]) => anchorOf(heading)))
}

/** As GitHub derives it. */
function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')
}

function checkCitations(file) {
  const text = readFileSync(join(root, file), 'utf8')
  checkRules(file, text)
  for (const [cited, before, page, anchor, after] of text.matchAll(CITATION)) {
    const heading = before ?? after
    const wanted = heading === undefined ? anchor : anchorOf(heading)
    if (!existsSync(join(root, page))) problems.push(`${file}: no page ${page}`)
    else if (wanted !== undefined && !anchorsOf(join(root, page)).has(wanted))
      problems.push(`${file}: no such heading: ${cited}`)
  }
}

function checkRules(file, text) {
  // A comment may wrap between the word and the number.
  const cited = [...text.matchAll(/\bPROTOCOL\s[\s*/#]*(\d+)\b/g)].map(([, number]) => number)
  for (const number of new Set(cited))
    if (!rules.has(number)) problems.push(`${file}: ${RULES_PAGE} has no rule ${number}`)
}

function checkSuites() {
  const [, names] = /^SUITES=\(([^)]+)\)/m.exec(readFileSync(join(root, '.ci/long'), 'utf8'))
  const listed = firstCellsOf('test/README.md').join()
  for (const name of names.split(/\s+/))
    if (!listed.includes(`\`${name}\``)) problems.push(`test/README.md: has no suite ${name}`)
}

/** Of all rows in the page's tables. */
function firstCellsOf(page) {
  const rows = readFileSync(join(root, page), 'utf8').matchAll(/^\| (.+?) \|/gm)
  return [...rows].map(([, cell]) => cell)
}

/** A folder in a folder, such as that of the decisions, needs only one link. */
function checkIndex() {
  const index = readFileSync(join(root, 'docs/README.md'), 'utf8')
  const listed = [...index.matchAll(/\]\(([^)#]+)/g)].map(([, name]) => name)
  const names = below('docs', /\.md$/).map((page) => page.split(/[\\/]/).slice(1, 3).join('/'))
  for (const name of new Set(names))
    if (!['README.md', ...listed].includes(name))
      problems.push(`docs/README.md: does not list ${name}`)
}
