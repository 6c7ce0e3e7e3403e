/**
 * A row as the editor shows it: JSON in which a date is written `Date("2030-01-01T00:00:00Z")`. The
 * type is part of the text, so it moves with its value.
 */
import type { RowAnswer, Steps } from '../../src/diagnostics/dashboard-tables.js'
import { indentJson } from './bytes.js'

/** The fields of the editor. An empty `expires` means never. */
export interface RowText {
  readonly text: string
  readonly expires: string
}

/** Parsed JSON whose strings, numbers and dates are still source text, so that none is rounded. */
type Tree = string | boolean | null | readonly Tree[] | Fields
interface Fields {
  readonly [name: string]: Tree
}

const STRING = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`
/** Matches a date and captures its string, or a string and captures a colon, or a number. */
const TOKEN = new RegExp(
  String.raw`(?:new\s+)?Date\(\s*(${STRING})\s*\)|${STRING}(\s*:)?|-?\d[\d.eE+-]*`,
  'g',
)
const ISO_STRING = /^"\d{4}-\d\d-\d\dT\d\d:\d\d[^"]*"$/
const DATE = 'Date('

export function textOfRow({ text, dates }: Pick<RowAnswer, 'text' | 'dates'>): string {
  const tree = dates.length === 0 ? undefined : parse(text)
  if (tree === undefined) return indentJson(text) ?? text
  const paths = new Set(dates.map((steps) => JSON.stringify(steps.map(String))))
  const isDate = (steps: Steps) => paths.has(JSON.stringify(steps.map(String)))
  return print(mapLeaves(tree, (leaf, steps) => (isDate(steps) ? `${DATE}${leaf})` : leaf)))
}

/** Returns plain JSON and the paths of its dates. The node reports any syntax error. */
export function rowOfText(text: string): Pick<RowAnswer, 'text' | 'dates'> {
  const dates = leavesOf(text).flatMap(({ leaf, steps }) => (leaf.startsWith(DATE) ? [steps] : []))
  // Keep the length, so that the position in a syntax error is right.
  const plain = text.replace(TOKEN, (token, date?: string) => date?.padEnd(token.length) ?? token)
  return { text: plain, dates }
}

/** Returns a row with the fields and types of `text`, and empty values. */
export function blankLike(text: string, now: Date): string {
  const blank = (tree: Tree): Tree => {
    if (isFields(tree))
      return Object.fromEntries(Object.entries(tree).map(([name, one]) => [name, blank(one)]))
    if (typeof tree !== 'string') return Array.isArray(tree) ? [] : tree && false
    return tree.startsWith(DATE) ? `${DATE}"${now.toISOString()}")` : tree[0] === '"' ? '""' : '0'
  }
  return print(blank(parse(text) ?? {}))
}

/** Returns the fields that have a time as a string in `text`, but not in the stored row `like`. */
export function timesAsStrings(text: string, like: string): string[] {
  const fieldsOf = (one: string) =>
    leavesOf(one)
      .filter(({ leaf }) => ISO_STRING.test(leaf))
      .map(({ steps }) => nameOf(steps.filter((step) => typeof step === 'string')))
  const known = new Set(fieldsOf(like))
  return [...new Set(fieldsOf(text))].filter((field) => !known.has(field))
}

export function isSameRow(a: RowText, b: RowText): boolean {
  const [one, other] = [parse(a.text), parse(b.text)]
  const isSameText = one === undefined ? a.text === b.text : isSame(one, other)
  return isSameText && instantOf(a.expires) === instantOf(b.expires)
}

/**
 * Applies the changes from `base` to `mine` to `theirs`, path by path. An array is one value, since
 * its elements may move. Where both sides differ, mine wins and the path is listed in `overlaps`.
 * Returns null unless all three rows are objects.
 */
export function mergeRows(base: RowText, mine: RowText, theirs: RowText) {
  const overlaps: string[] = []
  type Side = Tree | undefined
  const merge = (old: Side, own: Side, other: Side, steps: Steps): Side => {
    if (isSame(old, own)) return other
    if (isSame(old, other) || isSame(own, other)) return own
    if (!isFields(own) || !isFields(other)) {
      overlaps.push(nameOf(steps))
      return own
    }
    const entries = [...new Set([...Object.keys(other), ...Object.keys(own)])].flatMap((name) => {
      const value = merge(at(old, name), at(own, name), at(other, name), [...steps, name])
      return value === undefined ? [] : [[name, value] as const]
    })
    return Object.fromEntries(entries)
  }
  const trees = [base, mine, theirs].map(({ text }) => parse(text))
  if (!trees.every(isFields)) return null
  const text = print(merge(trees[0], trees[1], trees[2], []) ?? null)
  const [old, own, other] = [base, mine, theirs].map(({ expires }) => instantOf(expires))
  if (own !== old && other !== old && own !== other) overlaps.push('the expiry')
  return { value: { text, expires: (own === old ? theirs : mine).expires }, overlaps }
}

function parse(text: string): Tree | undefined {
  const quoted = (token: string, date?: string, colon?: string) =>
    colon === undefined ? JSON.stringify(date === undefined ? token : `${DATE}${date})`) : token
  try {
    // Check the tokens too, which the second parse only sees in quotes.
    JSON.parse(text.replace(TOKEN, (token, date?: string) => date ?? token))
    return JSON.parse(text.replace(TOKEN, quoted))
  } catch {
    return undefined
  }
}

function print(tree: Tree): string {
  const json = JSON.stringify(tree)
  return (indentJson(json) ?? json).replace(TOKEN, (token, _date, colon?: string) =>
    colon === undefined ? JSON.parse(token) : token,
  )
}

function mapLeaves(tree: Tree, map: (leaf: string, steps: Steps) => Tree, steps: Steps = []): Tree {
  if (typeof tree === 'string') return map(tree, steps)
  if (Array.isArray(tree)) return tree.map((one, i) => mapLeaves(one, map, [...steps, i]))
  if (!isFields(tree)) return tree
  return Object.fromEntries(
    Object.entries(tree).map(([name, one]) => [name, mapLeaves(one, map, [...steps, name])]),
  )
}

function leavesOf(text: string): { readonly leaf: string; readonly steps: Steps }[] {
  const leaves: { leaf: string; steps: Steps }[] = []
  mapLeaves(parse(text) ?? null, (leaf, steps) => {
    leaves.push({ leaf, steps })
    return leaf
  })
  return leaves
}

function isSame(a: Tree | undefined, b: Tree | undefined): boolean {
  if (typeof a === 'string' && typeof b === 'string') return a === b || storedAs(a) === storedAs(b)
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((one, i) => isSame(one, b[i]))
  if (!isFields(a) || !isFields(b)) return a === b
  return Object.keys({ ...a, ...b }).every((name) => isSame(at(a, name), at(b, name)))
}

/** Normalizes a leaf as the node does, so that two spellings of one value are equal. */
function storedAs(leaf: string): string {
  return leaf.startsWith(DATE)
    ? DATE + instantOf(JSON.parse(leaf.slice(DATE.length, -1)))
    : JSON.stringify(JSON.parse(leaf))
}

function instantOf(time: string): string {
  return new Date(time).toJSON() ?? time
}

function isFields(tree: Tree | undefined): tree is Fields {
  return typeof tree === 'object' && tree !== null && !Array.isArray(tree)
}

function at(tree: Tree | undefined, name: string): Tree | undefined {
  return isFields(tree) && Object.hasOwn(tree, name) ? tree[name] : undefined
}

function nameOf(steps: Steps): string {
  return steps.join('.') || 'the row'
}
