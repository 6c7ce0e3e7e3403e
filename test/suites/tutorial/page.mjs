// Reads from a page what its reader is told to do.

/**
 * Returns the steps in order. A block after "Save this as `NAME`:" is a `{ file, text }`. Each `$` line of a `console`
 * block is a `{ command, output }`. Texts and diagrams are no steps. Any other throws, so that none goes untested.
 */
export function stepsOf(page) {
  return [...page.matchAll(/^```(\w*)\n(.*?)^```$/gms)].flatMap(({ 1: kind, 2: text, index }) => {
    if (kind === 'text' || kind === 'mermaid') return []
    if (kind === 'console' && text.startsWith('$ ')) return commandsOf(text)
    const file = /Save\sthis\sas\s`([^`]+)`:\s+$/.exec(page.slice(0, index))?.[1]
    if (file === undefined) throw new Error(`this block is neither a file nor commands:\n${text}`)
    return [{ file, text }]
  })
}

function commandsOf(block) {
  const [, ...parts] = block.split(/^\$ /m)
  return parts.map((part) => {
    const [command, ...lines] = part.split('\n')
    return { command, output: lines.join('\n') }
  })
}

/** A line of `...` stands for any lines, which may indent the others. Elsewhere it stands for a part of a line. */
export function matches(shown, printed) {
  if (shown === '...\n') return true
  const indent = /^\.\.\.$/m.test(shown) ? ' *' : ''
  const literal = (text) => text.replace(/[^\w\s]/g, '\\$&')
  const patternOf = (line) =>
    line === '...\n' ? '(?:.*\n)*?' : indent + line.split('...').map(literal).join('.*')
  const lines = shown.split(/(?<=\n)/)
  return new RegExp(`^${lines.map(patternOf).join('')}$`).test(printed)
}
