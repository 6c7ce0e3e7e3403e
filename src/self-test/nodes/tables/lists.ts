/** A list-append workload on tables, whose history is checked for strict serializability. */
import { checkLinearizable, type HistoryEvent, listAppend } from '../../../check/index.js'
import { counterexampleWords } from '../../../check/report.js'
import { check } from '../../../sim/checkers/violation.js'
import { hasKind } from '../../../tables/api/errors.js'
import { type Tx, table, type View } from '../../../tables/index.js'

export const LIST_TABLES = {
  /** Each even-numbered list is one row of this table. */
  lists: table<number[], number>(),
  /** Odd-numbered lists have one row for each element. */
  elements: table<number, [list: number, position: number, element: number]>(),
}
export type ListOperation = readonly [
  action: 'append' | 'r',
  list: number,
  value: number | number[] | null,
]

export class ListHistory {
  readonly #events: HistoryEvent[] = []
  #calls = 0

  async record(accesses: ListOperation[], call: Promise<ListOperation[]>): Promise<true> {
    const event = { process: ++this.#calls, f: 'txn', value: accesses }
    this.#events.push({ ...event, type: 'invoke' })
    try {
      const value = await call
      this.#events.push({ ...event, type: 'ok', value })
      return true
    } catch (error) {
      this.#events.push({ ...event, type: hasKind(error, 'Indeterminate') ? 'info' : 'fail' })
      throw error
    }
  }

  check(): void {
    const { verdict, counterexample } = checkLinearizable(this.#events, listAppend())
    check(verdict === 'ok', 'strictly-serializable', () =>
      counterexample === null ? verdict : String(counterexampleWords(counterexample)),
    )
  }
}

export function transactionFor(accesses: readonly ListOperation[]) {
  return async (tx: Tx<typeof LIST_TABLES>): Promise<ListOperation[]> => {
    const results: ListOperation[] = []
    for (const access of accesses) {
      const [, list, element] = access
      if (typeof element === 'number') await append(tx, list, element)
      results.push(element === null ? await readList(tx, list) : access)
    }
    return results
  }
}

async function append({ lists, elements }: Tx<typeof LIST_TABLES>, list: number, element: number) {
  if (list % 2 === 0) return lists.set(list, [...((await lists.get(list)) ?? []), element])
  const [last] = await elements.list({ prefix: [list], reverse: true, limit: 1 })
  elements.set([list, (last?.[0][1] ?? 0) + 1, element], element)
}

export async function readList(
  { lists, elements }: View<typeof LIST_TABLES>,
  list: number,
): Promise<ListOperation> {
  if (list % 2 === 0) return ['r', list, (await lists.get(list)) ?? []]
  return ['r', list, (await elements.list({ prefix: [list] })).map(([, element]) => element)]
}
