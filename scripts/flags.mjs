// Writes docs/flags.md from the table of settings, after a build. With --check it fails on a difference.
import { readFileSync, writeFileSync } from 'node:fs'
import { SERVE_FLAGS, shownDefault } from '../dist/cli/serve-flags.js'

const PAGE = new URL('../docs/flags.md', import.meta.url)
const HEAD = ['', '| flag | default | meaning |', '|---|---|---|']

const cell = (text) => text.replaceAll('|', '\\|').replaceAll('*', '\\*')
const rows = SERVE_FLAGS.flatMap((flag) => [
  ...(flag.heading === undefined ? [] : ['', `## ${flag.heading.slice(0, -1)}`, ...HEAD]),
  `| \`--${flag.name}\` | ${cell(shownDefault(flag))} | ${cell(flag.help)}${flag.page === undefined ? '' : ` ([more](${flag.page}))`} |`,
])
const text = `# Flags of \`serve\`

<!-- Written by \`npm run gen\` from src/cli/settings.ts. -->

Each flag can also be set as \`QUORATE_NAME_OF_FLAG\` or \`ETCD_NAME_OF_FLAG\` in the environment, or in the YAML file
of \`--config-file\` ([precedence](configuration.md)). An empty value means that none is given. Flags for URLs take
several, separated by commas.
${[...HEAD, ...rows].join('\n')}
`
if (!process.argv.includes('--check')) writeFileSync(PAGE, text)
else if (readFileSync(PAGE, 'utf8') !== text) {
  console.error('docs/flags.md is not what the settings generate: npm run gen')
  process.exit(1)
}
