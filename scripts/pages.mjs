// Checks the pages: links and anchors lead somewhere, also in the npm package, lines of prose fit 120 columns, and nothing
// tells the project's history. Also checks that pages which source files cite exist.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'

const COLUMNS_MAX = 120
const HISTORY = /\bat commit [0-9a-f]{7}|\buntil now\b|\bfound by\b|\bno longer\b.*\bused to\b/i

const root = resolve(import.meta.dirname, '..')
const { files: packaged } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const problems = []

const below = (folder, name) =>
  readdirSync(join(root, folder), { recursive: true })
    .filter((file) => name.test(file))
    .map((file) => join(folder, file))

const pages = [
  ...readdirSync(root).filter((file) => file.endsWith('.md')),
  ...below('docs', /\.md$/),
  'scenarios/README.md',
  'test/mutants/README.md',
]
for (const page of pages) checkPage(page)
for (const folder of ['src', 'test', 'scripts', 'bench', 'examples', 'scenarios', 'proto'])
  for (const file of below(folder, /\.(ts|mjs|js|proto|txt)$/)) checkCitations(file)

if (problems.length > 0) {
  console.log(problems.join('\n'))
  process.exit(1)
}

function checkPage(page) {
  const text = readFileSync(join(root, page), 'utf8')
  const generated = page.startsWith('test/')
  let inCode = false
  text.split('\n').forEach((line, at) => {
    const where = `${page}:${at + 1}`
    if (line.startsWith('```')) inCode = !inCode
    if (inCode || line.startsWith('    ')) return
    const inTable = line.startsWith('|')
    if (!inTable && !generated && line.length > COLUMNS_MAX)
      problems.push(`${where}: ${line.length} columns`)
    if (!generated && HISTORY.test(line)) problems.push(`${where}: tells history: ${line.trim()}`)
    for (const [, target] of line.matchAll(/\]\(([^)\s]+)\)/g)) checkLink(page, where, target)
  })
}

function checkLink(page, where, target) {
  if (/^[a-z]+:/.test(target)) return
  const [path, anchor] = target.split('#')
  const file = path === '' ? join(root, page) : resolve(root, dirname(page), path)
  if (!existsSync(file)) return problems.push(`${where}: no such file: ${target}`)
  if (isPackaged(join(root, page)) && !isPackaged(file))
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

/** As GitHub derives them from headings. */
function anchorsOf(file) {
  const headings = readFileSync(file, 'utf8').matchAll(/^#+ (.+)$/gm)
  return new Set(
    [...headings].map(([, heading]) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  )
}

function checkCitations(file) {
  const text = readFileSync(join(root, file), 'utf8')
  for (const [cited] of text.matchAll(/\bdocs\/[a-z0-9/-]+\.md\b/g))
    if (!existsSync(join(root, cited))) problems.push(`${relative('.', file)}: no page ${cited}`)
}
