/**
 * Determines from the reads at which position each append took effect. A position is certain if the
 * value read splits into appended strings in only one way, and only one append adds that string.
 */
export interface AppendedStrings {
  /** For each appended string, the operations that append it. */
  readonly appends: ReadonlyMap<string, readonly number[]>
  /** The encoded values that writes produce, without their leading `"` or `[`. */
  readonly written: ReadonlySet<string>
}

export interface AppendPositions {
  /** For each append, the text that it results in, including everything before it. */
  readonly positions: ReadonlyMap<number, string>
  /**
   * `impossible`: a text that the pieces cannot produce. `displaced`: an append that appears in two
   * places. Null if there is none.
   */
  readonly impossible: string | null
  readonly displaced: { readonly op: number; readonly texts: readonly [string, string] } | null
}

/**
 * Locates the appends in `texts`: the values read, without their leading `"` or `[`. None of them
 * may be a prefix of another.
 */
export function findAppendPositions(
  texts: readonly string[],
  pieces: AppendedStrings,
): AppendPositions {
  const positions = new Map<number, string>()
  const shownBy = new Map<number, string>()
  const lengths = [...new Set([...pieces.appends.keys()].map((piece) => piece.length))]
  for (const text of texts) {
    const row = onlyRow(text, pieces, lengths)
    if (row === null) return { positions, impossible: text, displaced: null }
    for (const { from, to } of row === 'many' ? [] : row) {
      const ops =
        from === 0 && pieces.written.has(text.slice(0, to))
          ? []
          : (pieces.appends.get(text.slice(from, to)) ?? [])
      const [op] = ops
      if (op === undefined || ops.length > 1) continue
      const position = text.slice(0, to)
      const other = positions.get(op)
      if (other !== undefined && other !== position) {
        const texts = [shownBy.get(op) ?? text, text] as const
        return { positions, impossible: null, displaced: { op, texts } }
      }
      positions.set(op, position)
      shownBy.set(op, text)
    }
  }
  return { positions, impossible: null, displaced: null }
}

type Row = { readonly from: number; readonly to: number }[]

/** Splits a value into the appended strings. Returns null if it cannot, and 'many' if ambiguous. */
function onlyRow(
  text: string,
  { appends, written }: AppendedStrings,
  lengths: readonly number[],
): Row | 'many' | null {
  const reached = new Uint8Array(text.length + 1)
  reached[0] = 1
  const edges: Row = []
  for (const start of written)
    if (start !== '' && text.startsWith(start)) {
      reached[start.length] = 1
      edges.push({ from: 0, to: start.length })
    }
  for (let at = 0; at < text.length; at++) {
    if (reached[at] === 0) continue
    for (const length of lengths) {
      if (length === 0 || at + length > text.length || !appends.has(text.slice(at, at + length)))
        continue
      reached[at + length] = 1
      edges.push({ from: at, to: at + length })
    }
  }
  if (reached[text.length] === 0) return null
  // Walk backwards, so that only edges on a path to the end count.
  const leads = new Uint8Array(text.length + 1)
  leads[text.length] = 1
  const row: Row = []
  for (const edge of edges.sort((a, b) => b.from - a.from || b.to - a.to)) {
    if (leads[edge.to] === 0) continue
    if (leads[edge.from] === 1) return 'many'
    leads[edge.from] = 1
    row.push(edge)
  }
  return row
}
