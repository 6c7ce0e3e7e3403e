/**
 * Detects critical events at a node, such as an election, to trigger the faults that wait for them.
 * Most faults only have an effect at such moments.
 */
import type { CoreStatus } from '../../consensus/contract.js'

export const TRIGGER_EVENTS = ['campaigns', 'leads', 'deposed', 'new-term', 'snapshot'] as const

export type TriggerEvent = (typeof TRIGGER_EVENTS)[number]

export interface FaultTrigger {
  readonly moment: TriggerEvent
  /** Called during the step in which the awaited event occurs, before the step's effects. */
  readonly come: () => void
}

type Seen = Pick<CoreStatus, 'role' | 'term' | 'snapshotIndex'>

export class TriggerDetector {
  #expected: FaultTrigger | null = null
  #before: Seen | null = null

  expect(expected: FaultTrigger | null): void {
    this.#expected = expected
  }

  started(status: CoreStatus): void {
    this.#before = status
  }

  stepped(status: CoreStatus): void {
    const before = this.#before
    this.#before = status
    const expected = this.#expected
    if (expected === null || before === null || !isAt(expected.moment, before, status)) return
    this.#expected = null
    expected.come()
  }
}

function isAt(moment: TriggerEvent, before: Seen, now: Seen): boolean {
  switch (moment) {
    case 'campaigns':
      return now.role === 'candidate' && before.role !== 'candidate'
    case 'leads':
      return isLeader(now) && !isLeader(before)
    case 'deposed':
      return !isLeader(now) && isLeader(before)
    case 'new-term':
      return now.term > before.term
    case 'snapshot':
      return now.snapshotIndex > before.snapshotIndex
  }
}

function isLeader({ role }: Seen): boolean {
  return role === 'leader' || role === 'primary'
}
