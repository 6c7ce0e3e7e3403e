/**
 * The model of a grow-only set. Of any two reads, one contains the other, so all dependencies
 * between operations are known without a search.
 */
import { HistoryError, type Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { encodeValue, isList, showValue } from '../value.js'
import { modelWithoutSearch } from './decided.js'
import { PrecedenceGraph } from './precedence.js'

/** A set with `add` and `read`, which returns all elements in any order. */
export function growingSet(): Model {
  return modelWithoutSearch('set', contradictionOfSet)
}

interface Adds {
  /** The adds that succeeded or may have succeeded, in the order of their invocations. */
  readonly ops: number[]
  failed: number | null
}

interface Read {
  readonly op: number
  readonly elements: ReadonlySet<string>
}

/** One observed state of the set, with all reads that returned it. */
interface Version {
  readonly elements: ReadonlySet<string>
  readonly readers: number[]
}

function contradictionOfSet(operations: readonly Operation[]): Contradiction | null {
  const against = (ops: readonly number[], why: string): Contradiction => ({
    operations: ops.flatMap((op) => operations[op] ?? []),
    why,
  })
  const adds = addsIn(operations)
  const versions: Version[] = []
  for (const { op, elements } of readsIn(operations)) {
    const smaller = versions.at(-1)
    const missing = [...(smaller?.elements ?? [])].find((element) => !elements.has(element))
    if (smaller !== undefined && missing !== undefined)
      return against(
        [...smaller.readers.slice(0, 1), op],
        `it lacks ${missing}, and has an element that the other read lacks`,
      )
    if (smaller?.elements.size === elements.size) smaller.readers.push(op)
    else versions.push({ elements, readers: [op] })
  }

  const graph = new PrecedenceGraph(operations)
  const unseen = new Map(adds)
  /** An auxiliary graph node that is ordered after all reads so far. */
  let later: number | null = null
  const addMissed = (element: string, ops: readonly number[], certain: number | null) => {
    for (const op of later === null ? [] : ops)
      if (op === certain || operations[op]?.outcome === 'ok')
        graph.add(later ?? 0, op, null, `it did not read ${element}, which the other added`)
  }
  for (const { elements, readers } of versions) {
    const added = graph.group()
    for (const element of elements) {
      const { ops = [], failed = null } = adds.get(element) ?? {}
      const [first] = ops
      if (first === undefined)
        return failed === null
          ? against(readers.slice(0, 1), `it read ${element}, which nobody had added`)
          : against([failed, ...readers.slice(0, 1)], `it read ${element}, whose add had failed`)
      if (!unseen.delete(element)) continue
      // If the element was added several times, only the earliest add must precede the reads.
      graph.add(first, added, null, `the other read its ${element}`)
      addMissed(element, ops, first)
    }
    later = graph.group()
    for (const reader of readers) {
      graph.add(added, reader)
      graph.add(reader, later)
    }
  }
  for (const [element, { ops }] of unseen) addMissed(element, ops, null)
  return graph.contradiction()
}

function addsIn(operations: readonly Operation[]): Map<string, Adds> {
  const adds = new Map<string, Adds>()
  for (const [op, { f, input, outcome, process }] of operations.entries()) {
    if (f === 'read') continue
    if (f !== 'add')
      throw new HistoryError(`set supports add and read, not ${f} (process ${process})`)
    const element = encodeValue(input)
    const known = adds.get(element) ?? { ops: [], failed: null }
    adds.set(element, known)
    if (outcome === 'fail') known.failed = op
    else known.ops.push(op)
  }
  return adds
}

/** Returns the reads, those of the smallest set first. */
function readsIn(operations: readonly Operation[]): Read[] {
  const reads = operations.flatMap(({ f, output, outcome, process }, op): Read[] => {
    if (f !== 'read' || outcome !== 'ok') return []
    const elements = output ?? []
    if (!isList(elements))
      throw new HistoryError(
        `process ${process}: a set is read as a list of its elements, not as ${showValue(output)}`,
      )
    return [{ op, elements: new Set(elements.map(encodeValue)) }]
  })
  return reads.sort((a, b) => a.elements.size - b.elements.size)
}
