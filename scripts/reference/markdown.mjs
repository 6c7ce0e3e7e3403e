// The Markdown that the generated references are made of.

const LINE = /\S.{0,119}(?= |$)|\S+/g

export const code = (text) => (text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``)
export const fenced = (language, text) => `\`\`\`${language}\n${text}\n\`\`\``
export const oneLine = (text) => text.replace(/\s+/g, ' ').trim()
export const paragraph = (text) => oneLine(text).match(LINE)?.join('\n') ?? ''

/** Joins blocks, which may be nested or empty. */
export const page = (...blocks) => `${blocks.flat(Infinity).filter(Boolean).join('\n\n')}\n`

export function table(head, rows) {
  if (rows.length === 0) return ''
  const line = (cells) =>
    `| ${cells.map((cell) => oneLine(cell).replaceAll('|', '\\|')).join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}
