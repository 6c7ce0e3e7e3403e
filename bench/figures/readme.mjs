// The README's benchmark table. It copies its values from docs/reference/performance.md, so the two cannot disagree.
import { blockOf, paragraph, table, withBlock } from './markdown.mjs'

/** Returns `readme` with the results that `page` records. Throws if one of them is missing. */
export function withSummary(readme, page) {
  const sections = ['requests', 'secure', 'failover', 'footprint'].map((name) =>
    blockOf(page, name),
  )
  const [requests, secure, failover, footprint] = sections
  const pair = (section, label) => cellsOf(section, label).slice(0, 2)
  // A cell has the median, followed by the maximum in brackets.
  const failoverTimes = (failure) =>
    ['etcd', 'Quorate'].map((name) => cellsOf(failover, `${failure}: ${name}`)[0].split(' (')[0])
  const rows = [
    ['writes per second, one client', ...pair(requests, 'Put, one client')],
    ['writes per second, 100 clients', ...pair(requests, 'Put, 100 clients')],
    ['the same, with mutual TLS and users', ...pair(secure, 'Puts a second')],
    [
      'linearizable reads per second, 100 clients',
      ...pair(requests, 'linearizable Range, 100 clients'),
    ],
    ['median failover time, leader killed', ...failoverTimes('killed, idle')],
    ['median failover time, leader frozen', ...failoverTimes('frozen, idle')],
    ['memory of an idle node', ...pair(footprint, 'resident memory when idle')],
    ['CPU time of an idle node, per second', ...pair(footprint, 'CPU in each idle second')],
  ]
  // Sections can be measured separately, with different versions or hardware.
  const setups = new Set(sections.map(setupOf))
  const summary = [table(['three Raft nodes', 'etcd', 'Quorate'], rows), ...setups]
  return withBlock(readme, 'summary', summary.join('\n\n'))
}

/** Returns the values of the first row with this label. */
function cellsOf(section, label) {
  const row = section.split('\n').find((line) => line.startsWith(`| ${label} |`))
  if (row === undefined) throw new Error(`the README needs the result "${label}"`)
  return row
    .split('|')
    .slice(2, -1)
    .map((cell) => cell.trim())
}

function setupOf(section) {
  const setup = section.split('\n\n').find((text) => text.startsWith('Measured with'))
  if (setup === undefined) throw new Error('the README needs the hardware of each result')
  return paragraph(setup)
}
