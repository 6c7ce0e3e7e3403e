// The reference of the API: one page for each entry point. API Extractor's own documenter writes one for each member.
import { INNER_TYPES, PAGES } from './audience.mjs'
import { code, fenced, oneLine, page, paragraph, table } from './markdown.mjs'
import { readEntryPoints, writtenComment } from './model.mjs'

const isType = ({ kind }) => kind === 'Interface' || kind === 'TypeAlias'
const isUsable = (item) => !item.excerptTokens.some(({ text }) => INNER_TYPES.includes(text))
/** API Extractor numbers the types of one name. */
const nameOf = ({ name }) => name.replace(/_\d$/, '')
const placeOf = (item) => `${item.fileUrlPath} ${nameOf(item)}`
const isMessage = (item) => item.fileUrlPath.includes('/gen/')
const namesOf = (items) => [...new Set(items.map(nameOf))]

/** Returns pairs of a path and a text. Throws if anything that a page describes has no description. */
export function apiPages() {
  const entries = readEntryPoints()
  const described = entries.flatMap(({ items }) =>
    items.filter((item) => item.isExported).map(placeOf),
  )
  return entries.map(({ name, specifier, items }) => {
    const { file, about, first } = PAGES[name]
    const place = (item) => [...first, item.name].indexOf(item.name)
    const exported = items
      .filter((item) => item.isExported && isUsable(item))
      .sort((a, b) => place(a) - place(b))
    const others = items.filter((item) => !described.includes(placeOf(item)))
    const named = referredTo(exported, others)
    // An enum is a constant, and a type of the same name.
    const messages = named.filter((item) => isMessage(item) && item.kind !== 'TypeAlias')
    const sections = Object.entries({
      'Functions, classes and constants': exported.filter((item) => !isType(item)),
      Types: exported.filter(isType),
      'Types that these name': named.filter((item) => !isMessage(item)),
    })
    requireComments(sections.flatMap(([, some]) => some))
    const text = page(
      `# ${code(specifier)}`,
      '<!-- Written by `npm run gen` from the declarations and their comments. -->',
      paragraph(`${about} [The API](../api.md) says how to read this page.`),
      contentsOf(sections),
      sections.map(([title, some]) =>
        section(
          title,
          namesOf(some).map((one) => describe(one, some)),
        ),
      ),
      section('Messages', table(['message', 'fields'], messages.map(messageRow))),
    )
    return [`docs/reference/api/${file}`, text]
  })
}

function section(title, content) {
  return content.length === 0 ? '' : [`## ${title}`, content]
}

function contentsOf(sections) {
  const link = (item) => `[${nameOf(item)}](#${headingOf(item).toLowerCase().replace(' ', '-')})`
  const rows = sections.map(([title, items]) => [
    title,
    namesOf(items)
      .map((name) => link(items.find((item) => nameOf(item) === name)))
      .join(', '),
  ])
  return table(
    ['kind', 'names'],
    rows.filter(([, links]) => links !== ''),
  )
}

/** With its kind, since `table` and `Table` would have the same anchor. */
function headingOf(item) {
  const { kind } = item
  return `${{ TypeAlias: 'type', Variable: 'const' }[kind] ?? kind.toLowerCase()} ${nameOf(item)}`
}

/** Those of `items` that the users name, directly or through each other. */
function referredTo(users, items) {
  const byReference = new Map(items.map((item) => [String(item.canonicalReference), item]))
  const reached = new Set(users)
  for (const user of reached)
    for (const token of withMembers([user]).flatMap((item) => item.excerptTokens)) {
      const item = byReference.get(String(token.canonicalReference))
      if (item !== undefined && isUsable(item)) reached.add(item)
    }
  return items.filter((item) => reached.has(item))
}

function messageRow(item) {
  const fields = item.members.length > 0 ? item.members : [item]
  return [code(nameOf(item)), fields.map((field) => code(lineOf(field))).join(', ')]
}

function lineOf(item) {
  return oneLine(signatureOf(item).replace(/\/\*\*.*?\*\//gs, '')).replaceAll('; }', ' }')
}

function withMembers(items) {
  return items.flatMap((item) => [item, ...item.members.filter(isUsable)])
}

function requireComments(items) {
  const missing = withMembers(items)
    .filter((item) => commentOf(item).prose.join('').trim() === '')
    .map((item) => item.getScopedNameWithinPackage())
  if (missing.length > 0) throw new Error(`these exports need a doc comment: ${missing.join(', ')}`)
}

function describe(name, items) {
  const overloads = items.filter((item) => nameOf(item) === name)
  return [`### ${headingOf(overloads[0])}`, overloads.map(describeItem)]
}

function describeItem(item) {
  const signature = signatureOf(item)
  const members = item.members.filter(isUsable).sort((a, b) => rank(a) - rank(b))
  const rows = members.map((member) => [code(lineOf(member)), commentOf(member).prose.join(' ')])
  return [
    signature === headingOf(item) ? '' : fenced('ts signature', signature),
    commentOf(item).prose.map(paragraph),
    commentOf(item).examples,
    table(['member', 'description'], rows),
    members.map(examplesOf),
  ]
}

function examplesOf(member) {
  const { examples } = commentOf(member)
  return examples.length === 0 ? [] : [`An example of ${code(member.displayName)}:`, examples]
}

/** The constructor and what is required come first, and symbols last. */
function rank({ kind, displayName, isOptional }) {
  if (kind === 'Constructor') return 0
  if (displayName.startsWith('[')) return 3
  return isOptional ? 2 : 1
}

/** Leaves out modifiers, and the names under which the sources import whole modules. */
function signatureOf(item) {
  return item.excerpt.text
    .replace(/\b(export|declare) |\breadonly (?=[\w$]+(\??:| =))|\b(kv|api)\.| +$/gm, '')
    .replace(/;$/, '')
}

/** Splits a doc comment into paragraphs and blocks of code. */
function commentOf(item) {
  const text = writtenComment(item)
    .replace(/^\/\*\*|\s*\*\/\s*$/g, '')
    .replace(/^ *\* ?/gm, '')
  const [summary, ...tagged] = text.split('@example')
  const blocks = summary.split(/\n\n+|\n(?=\d\. )/)
  const isCode = (block) => block.startsWith('    ')
  const examples = [
    ...blocks.filter(isCode).map((block) => block.replace(/^ {4}/gm, '')),
    ...tagged,
  ]
  return {
    prose: blocks
      .filter((block) => !isCode(block))
      .map((block) => block.replace(/\bdocs\/([\w/-]+\.md)/g, '[$1](../../$1)')),
    examples: examples.map((example) => fenced('ts', example.replace(/^```\w*$/gm, '').trim())),
  }
}
