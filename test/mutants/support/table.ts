/** The page that `--page` prints: every planted bug, and the attacks. */
import type { Named, NamedTest } from './mutant.js'

export function page(mutants: readonly Named[]): string {
  const bugs = mutants.map(({ name, why, caughtBy: { mode, rare, test, world, twins } }) => {
    const seeds = mode && `${rare ? 'rare ' : ''}seeds of \`${mode}\``
    const ways = [seeds, link(test), world && `world \`${world}\``, twins && 'Twins']
    return [name, why, ways.filter(Boolean).join(', ')]
  })
  const attacks = mutants
    .flatMap(({ name, attack, caughtBy }) =>
      attack ? [[attack.numbers.join(', '), attack.defence, link(caughtBy.test), name]] : [],
    )
    .sort(([a = ''], [b = '']) => a.localeCompare(b, 'en', { numeric: true }))
  return [
    '# Planted bugs',
    table(['bug', 'what it does', 'caught by'], bugs),
    '## Attacks',
    table(['attack', 'defence', 'test', 'the bug without it'], attacks),
  ].join('\n\n')
}

function link(test: NamedTest | undefined): string {
  return test === undefined ? '' : `[${test.title}](../unit/${test.file})`
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n')
}
