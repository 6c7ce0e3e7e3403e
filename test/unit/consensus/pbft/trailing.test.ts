/** The request timer of a replica that catches up by batches. */
import { describe, expect, it } from 'vitest'
import { DEFAULT_OPTIONS } from '../../../../src/consensus/pbft/options.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const MISSED = 60

/** n4 returns with a request, and gets one missed batch in so many ticks. */
function returning(ticksPerBatch: number, unheard?: string) {
  const cluster = new PbftCluster(4, DEFAULT_OPTIONS)
  cluster.meet()
  cluster.tamper = (flight) => (flight.to === 'n4' ? [] : [flight])
  for (let i = 0; i < MISSED; i++) {
    cluster.ask(['n1'])
    cluster.pass(1)
  }
  let ticks = 0
  cluster.tamper = (flight) => {
    const { from, to, message } = flight
    const index = message.type === 'CommittedBatch' ? message.commits[0]!.index : 0
    return to === 'n4' && (from === unheard || index > ticks / ticksPerBatch) ? [] : [flight]
  }
  cluster.ask(['n4'])
  for (; ticks < 4 * MISSED; ticks++) cluster.pass(1)
  const { notes, core } = cluster.replica('n4')
  return {
    hasTimedOut: notes.includes('request-timed-out'),
    hasVoted: notes.includes('request-starved'),
    executed: core.state.lastExecuted,
  }
}

describe('a replica far behind the others', { tags: 'slow' }, () => {
  it('stays in the view although it needs four timeouts to catch up', () => {
    const { hasTimedOut, hasVoted, executed } = returning(3.5)
    expect([hasTimedOut, hasVoted]).toEqual([false, false])
    expect(executed).toBeGreaterThan(MISSED)
  })

  it('times out if it neither accepts nor executes a batch', () => {
    expect(returning(Number.POSITIVE_INFINITY).hasTimedOut).toBe(true)
  })

  it('votes against the primary if fewer than Q report that they are ahead', () => {
    expect(returning(3.5, 'n3').hasVoted).toBe(true)
  })
})
