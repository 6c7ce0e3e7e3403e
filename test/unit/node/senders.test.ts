/** When a cluster begins to know who sent a request. */
import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import {
  encodeFeatures,
  FEATURES,
  releaseOf,
  SUPPORTED_FEATURES,
} from '../../../src/consensus/features.js'
import { encodeAnswer } from '../../../src/machine/answers.js'
import { SendersFeatureGate } from '../../../src/node/requests/senders.js'
import type { SubmitDone, SubmitOutcome } from '../../../src/replica/driver/outcomes.js'

const opening: Request = { session: 0, seq: 7, ackedThrough: 0, command: new Uint8Array(0) }
const command: Request = { session: 4, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }
const enabling = { command: encodeFeatures(['senders']), enables: true }
const DONE: SubmitOutcome = { type: 'Answer', bytes: Uint8Array.of(0) }

function setup({ isNew = false, formedBy = '', mayEnable = true, first = DONE } = {}) {
  const senders = new SendersFeatureGate(
    () => ({ isNew: isNew || undefined, formedBy: formedBy || undefined }),
    () => (mayEnable ? null : 'n2 runs an earlier release'),
  )
  /** Returns what is submitted for a request, and the outcomes. */
  return (request: Request) => {
    const sent: Request[] = []
    const outcomes: SubmitOutcome[] = []
    const submit = (one: Request, done: SubmitDone) => {
      sent.push(one)
      const opened = encodeAnswer({ type: 'SessionOpened', session: command.session })
      if (one.enables === true) done(first)
      else done(one.session === 0 ? { type: 'Answer', bytes: opened } : DONE)
    }
    senders.submit(request, submit, (outcome) => outcomes.push(outcome))
    return { sent, outcomes }
  }
}

it('the first request of a cluster that 0.3.0 formed, and one of a user, enable the feature', () => {
  const ofNew = { ...enabling, command: encodeFeatures(['senders', 'checkpoints']) }
  expect(setup({ isNew: true })(opening).sent).toMatchObject([ofNew, opening])
  const ofAnybody = { ...command, user: '' }
  expect(setup({ isNew: true })(ofAnybody).sent).toMatchObject([ofNew, ofAnybody])
  const ofAnn = { ...command, user: 'ann' }
  expect(setup()(ofAnn)).toMatchObject({ sent: [enabling, ofAnn], outcomes: [DONE] })
})

it('an upgraded cluster can go back until the upgrade is finished, or a user needs the feature', () => {
  expect(setup()(opening).sent).toEqual([opening])
  expect(setup()({ ...command, user: '' }).sent).toEqual([command])
})

it('a request that follows the end of the upgrade in the log names its sender', () => {
  const senders = new SendersFeatureGate(
    () => ({}),
    () => null,
  )
  const log: { request: Request; done: SubmitDone }[] = []
  const submit = (one: Request) =>
    senders.submit(
      one,
      (request, done) => log.push({ request, done }),
      () => {},
    )
  submit({ ...opening, ...enabling, enables: true, user: '' })
  submit({ ...command, user: '' })
  for (const { done } of log) done(DONE)
  const commands = log.map(({ request }) => request).filter(({ enables }) => !enables)
  expect(commands).toEqual([{ ...command, user: '' }])
})

it('a rejected end of the upgrade enables nothing later', () => {
  const submitted = setup({ first: { type: 'NotLeader', leader: null } })
  submitted({ ...opening, ...enabling, enables: true, user: '' })
  expect(submitted({ ...command, user: '' }).sent).toEqual([command])
})

it('requests are sent as before while a member runs an earlier release', () => {
  const mixed = { isNew: true, mayEnable: false }
  expect(setup(mixed)({ ...command, user: 'ann' }).sent).toEqual([command])
})

it('a request that waited in vain was not executed', () => {
  const first = { type: 'Indeterminate', reason: 'the deadline passed' } as const
  const { sent, outcomes } = setup({ first })({ ...command, user: 'ann' })
  expect(sent).toMatchObject([enabling])
  expect(outcomes).toEqual([{ type: 'Overloaded', reason: first.reason, timedOut: true }])
})

it('until then, a client cannot name a session of this member', () => {
  const submitted = setup()
  const ofAnybody = { ...command, user: '' }
  expect(submitted(ofAnybody).sent).toEqual([command])
  submitted(opening)
  const expired = encodeAnswer({ type: 'SessionExpired' })
  expect(submitted(ofAnybody)).toEqual({ sent: [], outcomes: [{ type: 'Answer', bytes: expired }] })
})

it('requests that wait for the feature at the same time do not share an outcome', () => {
  const submitted = setup({ isNew: true })
  const numbers = [submitted(opening), submitted(opening)].map(({ sent }) => sent[0]?.seq)
  expect(new Set(numbers).size).toBe(2)
})

it('the first request of a cluster that this release formed enables every feature', () => {
  const { sent } = setup({ isNew: true, formedBy: releaseOf(SUPPORTED_FEATURES) })(opening)
  expect(sent).toMatchObject([{ command: encodeFeatures(Object.keys(FEATURES)) }, opening])
})
