/**
 * Transactions that append to lists and read them, as in Jepsen's append tests. Each read shows the
 * order of all appends before it, so all dependencies are known. A history is strictly serializable
 * if and only if they have no cycle.
 */
import { HistoryError, type Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { accessesOf, type ListAccess } from './append-transactions.js'
import { modelWithoutSearch } from './decided.js'
import { PrecedenceGraph } from './precedence.js'

/** Lists with the operation `txn`: `[["append", "x", 1], ["r", "y", null]]`. */
export function listAppend(): Model {
  return modelWithoutSearch('list-append', contradictionOfLists)
}

interface Append {
  readonly op: number
  readonly element: string
}

interface Read {
  readonly op: number
  readonly access: ListAccess & {
    readonly found: readonly string[]
    readonly seen: readonly string[]
  }
}

interface List {
  readonly name: string
  readonly appends: Map<string, Append>
  /** Elements whose append failed. */
  readonly failed: Map<string, number>
  readonly reads: Read[]
}

function contradictionOfLists(operations: readonly Operation[]): Contradiction | null {
  const lists = new Map<string, List>()
  for (const [op, operation] of operations.entries()) {
    const accesses = accessesOf(operation)
    if (!Array.isArray(accesses)) return accesses
    for (const access of accesses) addTo(lists, { op, operation, access })
  }
  const orders = new Map<List, readonly Append[]>()
  for (const list of lists.values()) {
    const order = orderOf(list, operations)
    if (!Array.isArray(order)) return order
    orders.set(list, order)
  }
  const happened = new Set([...orders.values()].flatMap((order) => order.map(({ op }) => op)))
  const graph = new PrecedenceGraph(operations)
  for (const [list, order] of orders) {
    relate(graph, list, order)
    const shown = new Set(order.map(({ element }) => element))
    // An append with an unknown outcome that no read saw may never have happened.
    const unseen = [...list.appends.values()].filter(
      ({ op, element }) =>
        !shown.has(element) && (operations[op]?.outcome === 'ok' || happened.has(op)),
    )
    if (unseen.length > 0) relateUnseen(graph, { list, order, unseen })
  }
  return graph.contradiction()
}

function addTo(
  lists: Map<string, List>,
  { op, operation, access }: { op: number; operation: Operation; access: ListAccess },
): void {
  const { list: name, appended, found, seen } = access
  const known = lists.get(name)
  const list: List = known ?? { name, appends: new Map(), failed: new Map(), reads: [] }
  if (known === undefined) lists.set(name, list)
  if (found !== null && seen !== null) list.reads.push({ op, access: { ...access, found, seen } })
  for (const element of appended) {
    if (operation.outcome === 'fail') {
      list.failed.set(element, op)
      continue
    }
    if (list.appends.has(element))
      throw new HistoryError(
        `list-append needs different values for all appends to a list, but ${element} was appended to ${name} twice`,
      )
    list.appends.set(element, { op, element })
  }
}

/** Returns the appends in the order that the reads show, or a contradiction between reads. */
function orderOf(
  { name, appends, failed, reads }: List,
  operations: readonly Operation[],
): Append[] | Contradiction {
  const against = (ops: readonly number[], why: string): Contradiction => ({
    operations: ops.flatMap((op) => operations[op] ?? []),
    why,
  })
  const sorted = [...reads].sort((a, b) => a.access.seen.length - b.access.seen.length)
  for (const [i, { op, access }] of sorted.entries()) {
    const shorter = sorted[i - 1]
    const other = shorter?.access.seen.find((element, at) => element !== access.seen[at])
    if (shorter !== undefined && other !== undefined)
      return against(
        [shorter.op, op],
        `it read ${name} = [${access.seen.join()}], which does not begin with [${shorter.access.seen.join()}]`,
      )
  }
  const longest = sorted.at(-1)
  const order: Append[] = []
  const before = new Set<string>()
  for (const element of longest?.access.seen ?? []) {
    const op = longest?.op ?? 0
    const append = appends.get(element)
    if (before.has(element)) return against([op], `it read ${element} in ${name} twice`)
    before.add(element)
    if (append !== undefined) {
      order.push(append)
      continue
    }
    const writer = failed.get(element)
    return writer === undefined
      ? against([op], `it read ${element} in ${name}, which nobody had appended`)
      : against([writer, op], `it read ${element} in ${name}, whose append had failed`)
  }
  return order
}

function relate(graph: PrecedenceGraph, { name, reads }: List, order: readonly Append[]): void {
  for (const [i, { op, element }] of order.entries()) {
    const last = order[i - 1]
    if (last !== undefined)
      graph.add(
        last.op,
        op,
        'ww',
        `the other appended ${element} to ${name} after its ${last.element}`,
      )
  }
  for (const { op, access } of reads) {
    const last = order[access.found.length - 1]
    const next = order[access.found.length]
    if (last !== undefined)
      graph.add(last.op, op, 'wr', `the other read its ${last.element} in ${name}`)
    if (next !== undefined)
      graph.add(
        op,
        next.op,
        'rw',
        `it did not read ${next.element} in ${name}, which the other appended`,
      )
  }
}

/** Adds the dependencies of appends that no read saw: they follow all observed appends. */
function relateUnseen(
  graph: PrecedenceGraph,
  { list, order, unseen }: { list: List; order: readonly Append[]; unseen: readonly Append[] },
): void {
  const { name, reads } = list
  const later = graph.group()
  const why = (element: string) => `the other appended ${element} to ${name} later`
  for (const { op, element } of unseen) graph.add(later, op, null, why(element))
  const writers = new Set(unseen.map(({ op }) => op))
  const last = order.at(-1)
  const readers = reads.filter(({ access }) => access.found.length === order.length)
  const before = [
    ...(last === undefined ? [] : [{ op: last.op, type: 'ww' as const }]),
    ...readers.map(({ op }) => ({ op, type: 'rw' as const })),
  ]
  // A reader that also made an unobserved append needs direct edges, to avoid a cycle with itself.
  // Two such operations already form a cycle, so a few are enough.
  const both = before.filter(({ op }) => writers.has(op))
  for (const { op, type } of before) if (!writers.has(op)) graph.add(op, later, type)
  for (const { op, type } of both.slice(0, 3))
    for (const other of unseen) graph.add(op, other.op, type, why(other.element))
}
