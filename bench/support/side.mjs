// Clusters side by side, under load in short turns: a machine whose speed changes by the minute changes it for all of them. Linux.
import { cpuOf } from './cpu.mjs'

const TURN_MS = 1_500

/**
 * The clients of one load of `quorate bench --protocol pbft`, with `changes` to its scenario. Unless a cluster is
 * given, it starts one of the build in `dir`.
 */
export async function openSide(dir, name, { cluster: given, changes } = {}) {
  const bench = `${dir}/dist/cli/bench`
  const { BenchCluster } = await import(`${bench}/cluster.js`)
  const { runLoad } = await import(`${bench}/load.js`)
  const { openLoad, PBFT_SCENARIOS } = await import(`${bench}/scenarios.js`)
  const scenario = PBFT_SCENARIOS.find((one) => one.name === name)
  if (scenario === undefined) {
    const names = PBFT_SCENARIOS.map((one) => one.name).join(', ')
    console.error(`no scenario ${name}; there are ${names}`)
    process.exit(2)
  }
  const cluster = given ?? (await BenchCluster.start(scenario.protocol, null))
  const load = openLoad({ ...scenario, ...changes }, cluster.clientOptions)
  await load.open()
  const pids = (await cluster.status()).map(({ pid }) => pid)
  const { concurrency } = scenario
  // Every request is timed, also one that ends after the turn. Otherwise slow loads would look slower still.
  const run = async (measureMs) => {
    const latenciesMs = []
    const operation = async (n) => {
      const from = performance.now()
      const revision = await load.operation(n)
      latenciesMs.push(performance.now() - from)
      return revision
    }
    const from = performance.now()
    const result = await runLoad({ concurrency, warmUpMs: 0, measureMs, operation })
    return { ...result, latenciesMs, elapsedMs: performance.now() - from }
  }
  const close = async () => {
    load.close()
    if (given === undefined) await cluster.stop()
  }
  return { pids, run, close, turns: [] }
}

/** After the warm-up each has as many turns, and begins every other time. */
export async function takeTurns(sides, { turns, warmUpSeconds }) {
  for (let ms = 0; ms < warmUpSeconds * 1_000; ms += 2_000)
    for (const side of sides) await side.run(2_000)
  for (let i = 0; i < turns; i++)
    for (const side of i % 2 === 0 ? sides : sides.toReversed()) side.turns.push(await turn(side))
}

/** Commands a second, µs of CPU a command (the nodes' and the client's), and how long each took. */
async function turn({ pids, run }) {
  const nodes = cpuOf(pids)
  const client = process.cpuUsage()
  const { latenciesMs, elapsedMs, acknowledged, errors: byKind } = await run(TURN_MS)
  const { user, system } = process.cpuUsage(client)
  const us = (cpuOf(pids) - nodes + user + system) / acknowledged
  const errors = [...byKind.values()].reduce((sum, count) => sum + count, 0)
  return { rate: (latenciesMs.length / elapsedMs) * 1_000, us, latenciesMs, errors }
}
