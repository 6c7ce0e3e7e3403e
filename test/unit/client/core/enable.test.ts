import { expect, it } from 'vitest'
import { SESSION_CODEC } from '../../../../src/client/sessions.js'
import { newPbftClient } from '../../../../src/consensus/client/pbft-state.js'
import { stepPbftClient } from '../../../../src/consensus/client/pbft-step.js'
import { newClient } from '../../../../src/consensus/client/state.js'
import { stepClient } from '../../../../src/consensus/client/step.js'
import { encodeAnswer, encodeOk } from '../../../../src/machine/answers.js'

const common = { seed: 3, inflightMax: 4, queuedMax: 4, session: SESSION_CODEC }
const command = Uint8Array.of(1, 2)
const outsideSessions = { session: 0, ackedThrough: 0, command }

it('a request to enable features uses no session and is repeated unchanged', () => {
  const waits = { attemptTimeoutMs: 100, backoffMsMin: 10, backoffMsMax: 80 }
  const c = newClient({ ...common, ...waits, nodes: ['n1', 'n2'] })
  const [sent] = stepClient(c, { type: 'Enable', id: 1, command, deadline: 10_000 })
  expect(sent).toMatchObject({ type: 'SendCommand', id: 1, request: outsideSessions })
  if (sent?.type !== 'SendCommand') return
  expect(sent.request.seq).toBeGreaterThan(0)
  const again = [100, 300].flatMap((now) => stepClient(c, { type: 'Tick', now }))
  expect(again).toMatchObject([{ type: 'SendCommand', request: sent.request }])
  const outcome = { type: 'Answer', bytes: encodeOk(command) } as const
  const done = stepClient(c, { type: 'Reply', attempt: sent.attempt, id: 1, outcome })
  expect(done).toEqual([{ type: 'Done', id: 1, outcome }])
})

it('with PBFT f+1 replicas have to confirm that features are enabled', () => {
  const waits = { primaryMs: 500, againMsMin: 500, againMsMax: 2_000 }
  const c = newPbftClient({ ...common, ...waits, replicas: ['n1', 'n2', 'n3', 'n4'] })
  const input = { type: 'Enable', id: 1, payload: command, deadline: 10_000 } as const
  const reply = (replica: string, of: { seq: number }, answer: Uint8Array) =>
    stepPbftClient(c, { type: 'Reply', replica, view: 0, session: 0, seq: of.seq, answer })
  const [opening] = stepPbftClient(c, input)
  if (opening?.type !== 'Send') throw new Error('not a send')
  const opened = encodeAnswer({ type: 'SessionOpened', session: 5 })
  reply('n1', opening.request, opened)
  const sent = reply('n2', opening.request, opened).find(({ type }) => type === 'Send')
  expect(sent).toMatchObject({ type: 'Send', request: outsideSessions })
  if (sent?.type !== 'Send') return
  expect(reply('n3', sent.request, encodeOk(command))).toEqual([])
  const done = reply('n4', sent.request, encodeOk(command))
  expect(done).toContainEqual(expect.objectContaining({ type: 'Done', id: 1 }))
})
