// Figures as text, and the marked blocks of a page that hold them.

const COLUMNS_MAX = 120
/** A block reaches from its marker to the next one, which begins another block or is named `end`. */
const BLOCK = /^<!-- figures: (?!end )(\S+) -->\n.*?(?=^<!-- figures: )/gms

export function blocksOf(page) {
  return [...page.matchAll(BLOCK)].map(([, name]) => name)
}

export function blockOf(page, name) {
  const match = [...page.matchAll(BLOCK)].find(([, own]) => own === name)
  if (match === undefined) throw new Error(`the page has no block ${name}`)
  return match[0]
}

export function withBlock(page, name, text) {
  if (!blocksOf(page).includes(name)) throw new Error(`the page has no block ${name}`)
  return page.replace(BLOCK, (block, own) =>
    own === name ? `<!-- figures: ${name} -->\n${text}\n\n` : block,
  )
}

/** Rounds to the digits that a measurement has. Throws if there was none, so that no page says NaN. */
export function number(value) {
  if (!Number.isFinite(value)) throw new Error(`a figure is missing: ${value}`)
  return value.toLocaleString('en', { maximumSignificantDigits: value < 100 ? 2 : 3 })
}

export function duration(ms) {
  if (ms >= 1_000) return `${number(ms / 1_000)} s`
  return ms > 0 && ms < 1 ? `${number(ms * 1_000)} µs` : `${number(ms)} ms`
}

/** The first column has names, and the others have figures. */
export function table(head, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`
  return [line(head), `|---|${'---:|'.repeat(head.length - 1)}`, ...rows.map(line)].join('\n')
}

export function paragraph(text) {
  const lines = []
  for (const word of text.trim().split(/\s+/)) {
    const fits = lines.length > 0 && lines.at(-1).length + word.length < COLUMNS_MAX
    lines.push(fits ? `${lines.pop()} ${word}` : word)
  }
  return lines.join('\n')
}
