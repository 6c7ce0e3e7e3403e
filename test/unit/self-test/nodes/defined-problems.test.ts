/** The problems that a node reports about a defined machine. */
import { describe, expect, it, vi } from 'vitest'
import { MACHINE_LOG, SILENT } from '../../../../src/base/log.js'
import { defineMachine, stateMap } from '../../../../src/define/index.js'
import { oldSpaceMax } from '../../../../src/node/host/memory.js'
import { simulate } from '../../../../src/sim/simulate/simulate.js'
import { RELEASES, withShop } from './shop-scene.js'

it.each(['raft', 'pbft'] as const)(
  'over %s, the advice for diverged states first suspects the code',
  { tags: ['slow'] },
  (protocol) =>
    withShop({ protocol }, async ({ cluster }, { node }) => {
      await cluster.until('no problem is left', () => node!.status.problems.list().length === 0)
      // A logged divergence would fail the simulated run.
      Object.defineProperty(node!.status, 'divergence', {
        value: { members: ['n3'], equalAt: 1, differsAt: 2 },
      })
      const next = expect.stringMatching(/^first suspect the state machine's code.* Then .*n3/)
      expect(node!.status.problems.list()).toMatchObject([{ kind: 'corrupt', next }])
    }),
)

it(
  'Raft members compare new entries within seconds, and an idle state rarely',
  { tags: ['slow'] },
  () =>
    withShop({ protocol: 'raft' }, async (scene, first, all) => {
      await scene.stop(...all)
      for (const member of all) member.config = { ...member.config, stateCheckMs: 60_000 }
      let isWrong = false
      scene.code.set(first, () => {
        const machine = RELEASES.first.create()
        return { ...machine, hash: () => (isWrong ? 'wrong' : machine.hash()) }
      })
      await scene.start(...all)
      await scene.buy(1)
      await scene.cluster.sleep(7_000)
      const check = vi.spyOn(first.node!.data.checks!, 'check')
      await scene.cluster.sleep(7_000)
      expect(check).not.toHaveBeenCalled()

      // A logged divergence would fail the simulated run.
      const reports = all.map(({ node }) =>
        vi.spyOn(node!.status, 'setDivergence').mockReturnValue(),
      )
      isWrong = true
      await scene.buy(1)
      await scene.cluster.sleep(4_000)
      for (const report of reports)
        expect(report).toHaveBeenCalledWith(expect.objectContaining({ members: ['n1'] }))
    }),
)

it('the log line of a failed command has its index and version, and marks a replay', () =>
  withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
    const [lines, indices] = [[] as object[], new Set<number>()]
    const faulty = defineMachine({
      name: 'shop',
      state: {},
      commands: {
        sell({ context }) {
          indices.add(context.index)
          throw new TypeError('a bug')
        },
      },
    })
    const at = (level: string) => (fields: object, text: string) =>
      void lines.push({ level, text, ...fields })
    const log = { ...SILENT, warn: at('warn'), error: at('error') }
    scene.code.set(only, () => Object.assign(faulty.create(), { [MACHINE_LOG]: log }))
    for (const client of ['first', 'second']) {
      await scene.stop(only)
      await scene.start(only)
      await expect(faulty.connect(scene.cluster.quorate(client)).sell()).rejects.toThrow('a bug')
    }
    const [first, second] = indices
    const text = expect.stringContaining(`(replay of index ${first}, version 1)`)
    expect(lines).toMatchObject([
      { level: 'error', index: first, version: 1, replayed: false },
      { level: 'warn', index: first, version: 1, replayed: true, text },
      { level: 'error', index: second, version: 1, replayed: false },
    ])
  }))

describe.each(['advance', 'nextDeadline'] as const)('while %s throws', (name) => {
  const fragile = defineMachine({
    name: 'shop',
    state: { flags: stateMap<boolean>() },
    commands: { flag: ({ flags }, isBroken: boolean) => flags.set('broken', isBroken) },
    [name]({ flags }: { flags: ReadonlyMap<string, boolean> }) {
      if (flags.get('broken')) throw new Error('no such account')
    },
  })
  const create = () => Object.assign(fragile.create(), { [MACHINE_LOG]: SILENT })

  it('the node reports a problem', () =>
    withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
      await scene.stop(only)
      scene.code.set(only, create)
      await scene.start(only)
      const { flag } = fragile.connect(scene.cluster.quorate('client'))
      const problemsAfter = async (isBroken: boolean) => {
        for (const _ of [1, 2]) await flag(isBroken)
        await scene.cluster.sleep(500)
        return only.node?.status.problems.list()
      }
      const what = expect.stringContaining(name)
      expect(await problemsAfter(true)).toMatchObject([
        { kind: 'machine-failing', what, cause: 'no such account' },
      ])
      expect(await problemsAfter(false)).toEqual([])
    }))

  it('a simulation fails', () => {
    const { failures } = simulate({
      machine: create,
      workload: (draw) => fragile.operation('flag', draw.chance(0.5)),
      ...{ seeds: 1, duration: 2_000, faults: [] },
    })
    const message = expect.stringContaining(`${name} has thrown: no such account`)
    expect(failures).toMatchObject([{ invariant: 'machine-failing', message }])
  })
})

it.each([
  ['', 292],
  ['--max-old-space-size=100', 100],
  ['--max-old-space-size=50 --max_old_space_size=100', 100],
  ['--max-old-space-size=0', 292],
  ['--max-old-space-size=4096', 292],
])('with the flags "%s", long-lived data may take %i of 292 MiB', (flags, mebibytes) => {
  expect(oldSpaceMax(flags, 292 * 2 ** 20)).toBe(mebibytes * 2 ** 20)
})
