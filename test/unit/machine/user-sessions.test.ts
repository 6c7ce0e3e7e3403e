/** Each rule is also tried without its feature, where the result must be that of 0.3.0. */
import { describe, expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeFeatures, featuresUpTo } from '../../../src/consensus/features.js'
import { decodeAnswer } from '../../../src/machine/answers.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { MACHINE_LIMITS, type MachineLimits } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { Sessions } from '../../../src/machine/sessions.js'
import { piecesOf } from '../../support/snapshot.js'
import { auth } from './auth/helpers.js'

function bench(release: string, limits: Partial<MachineLimits> = {}) {
  const machine = new SessionMachine(new KvMachine(), { ...MACHINE_LIMITS, ...limits })
  const run = (request: Partial<Request>) => {
    const index = machine.appliedIndex + 1
    const whole = { session: 0, seq: index, ackedThrough: 0, command: Uint8Array.of(), ...request }
    return decodeAnswer(machine.applyEntry({ index, time: 1, requests: [whole] })[0]!)?.type
  }
  const open = (user?: string) => {
    const sender = user === undefined ? {} : { user }
    run(sender)
    return { session: machine.ordinal, ...sender }
  }
  run({ command: encodeFeatures(featuresUpTo(release)), enables: true })
  return { machine, run, open }
}

describe.each([
  ['0.4.0', true],
  ['0.3.0', false],
])('with the features of %s', (release, holds) => {
  it(`sessions end with their user: ${holds}`, () => {
    const { machine, run, open } = bench(release)
    const ann = open('ann')
    run({ ...ann, command: auth.userAdd('bob') })
    const [first, second] = [open('bob'), open('bob')]
    run({ ...ann, command: auth.userAdd('bob') })
    expect(run({ ...first, command: auth.userDelete('bob') })).toBe('Ok')
    expect([first, second, ann].map((one) => machine.mayUse(one))).toEqual([!holds, !holds, true])
    const late = open('bob')
    run({ ...ann, command: auth.userAdd('bob') })
    expect(machine.mayUse(late)).toBe(!holds)
  })

  it(`a user with too many sessions loses only its own: ${holds}`, () => {
    const { machine, open } = bench(release, { sessionsMax: 8 })
    const others = [open(), open('ann')]
    for (let i = 0; i < 20; i++) open('bob')
    open('ann')
    expect(others.map((one) => machine.mayUse(one))).toEqual([holds, holds])
    expect(machine.sessionCount).toBe(8)
  })

  it.each(['user', 'key'])(`a %s with too many answers loses only its own: ${holds}`, (kind) => {
    const sessions = new Sessions({ ...MACHINE_LIMITS, allAnswerBytesMax: 1_000 })
    sessions.isFair = holds
    for (const [i, client] of [1, ...Array(20).fill(2), 1].entries()) {
      if (kind === 'user') sessions.open(i + 1, 1, `u${client}`)
      else sessions.open(i + 1, 1, null, { principal: Uint8Array.of(client), nonce: i })
      sessions.store(i + 1, 1, new Uint8Array(100))
    }
    expect([sessions.get(1) !== null, sessions.size]).toEqual([holds, 10])
  })
})

it('a member that starts from a snapshot expires the same sessions', { tags: 'slow' }, () => {
  const limits = { sessionsMax: 6, allAnswerBytesMax: 30 }
  const [running, restarted] = [bench('0.4.0', limits), bench('0.4.0', limits)]
  for (let i = 0; i < 300; i++) {
    restarted.machine.restore(piecesOf(running.machine.snapshot()))
    for (const { open, run } of [running, restarted]) {
      const user = `u${((i * i) % 13) % 4}`
      const { session } = open(i % 5 === 0 ? '' : user)
      for (let seq = 1; seq <= i % 4; seq++)
        run({ session, user, seq, ackedThrough: seq === 3 ? 1 : 0, command: auth.status() })
    }
    expect(restarted.machine.fullHash()).toBe(running.machine.fullHash())
  }
})
