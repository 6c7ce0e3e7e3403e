// The sides take turns at a load, so that a busy machine slows all of them.
import { treeCpuMeter } from '../support/cpu.mjs'
import { report } from '../support/report.mjs'
import { LOADS } from './loads.mjs'

export async function compare(sides, load, { turns, turnMs, warmUpMs }) {
  const sums = new Map(sides.map((side) => [side, { count: 0, ms: 0, us: 0, commits: 0 }]))
  for (const side of sides) await turn(side, load, warmUpMs)
  for (let at = 0; at < turns; at++)
    for (const side of at % 2 === 0 ? sides : sides.toReversed())
      for (const [key, value] of Object.entries(await turn(side, load, turnMs)))
        sums.get(side)[key] += value
  const rows = [...sums].map(([{ name }, { count, ms, us, commits }]) => ({
    ...{ load, name },
    ...{ rate: (1_000 * count) / ms, us: us / count, commits: commits / count },
  }))
  for (const row of rows) report(row)
  const round = (value) => Number(value.toPrecision(3))
  const cells = ({ rate, us, commits }) => ({
    'a second': round(rate),
    'CPU of each, µs': round(us),
    [`CPU to ${rows.at(-1).name}`]: round(us / rows.at(-1).us),
    ...(commits > 0 && { 'commits for each': round(commits) }),
  })
  console.log(`${load}: ${LOADS[load].label}`)
  console.table(Object.fromEntries(rows.map((row) => [row.name, cells(row)])))
}

/** Workers and viewers start before the CPU is counted, and the results are checked after that. */
export async function turn(side, load, ms) {
  const ask = await side.loader()
  await ask('begin', load)
  const usedUs = treeCpuMeter(side.pids)
  const done = await ask('run', LOADS[load].isOnce ? 0 : ms)
  const us = usedUs()
  return { ...done, us, commits: await ask('end') }
}
