/** Replicas that hold back what they should send. */
import { type Behaviour, type OutgoingMessage, replaceMessage } from './faulty-replica.js'

export const silent = (): Behaviour => ({ send: () => [], answer: () => null })

/** Behaves correctly towards some replicas, and is silent towards the others. */
export const muteToSome = (): Behaviour => ({
  send: (flight, replica) => (replica.isOther(flight.to) ? [] : [flight]),
})

/** The fraction of the request timeout for which proposals are delayed. */
const SHARE = 0.6

/**
 * A primary that acts just before the backups time out, so that it slows the cluster down but is
 * never replaced (Aardvark, Clement et al. 2009 §4).
 */
export function slow(): Behaviour {
  let held: { readonly due: number; readonly flight: OutgoingMessage }[] = []
  return {
    send: (flight, replica) => {
      const { type } = flight.message
      if (type !== 'PrePrepare' && type !== 'NewView') return [flight]
      const due = replica.ticks + Math.floor(SHARE * replica.state.options.requestTicks)
      held.push({ due, flight })
      return []
    },
    tick: (replica) => {
      const due = held.filter((one) => one.due <= replica.ticks).map(({ flight }) => flight)
      if (due.length > 0) held = held.filter((one) => one.due > replica.ticks)
      return due
    },
  }
}

/** A primary that never proposes some clients' requests (Aardvark, 2009 §4: fairness). */
export const starve = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m } = flight
    if (m.type !== 'PrePrepare' || m.batch === null || m.proposed.sender !== replica.id)
      return [flight]
    const requests = m.batch.requests.filter(({ session }) => session === 0 || session % 2 === 0)
    if (requests.length === m.batch.requests.length) return [flight]
    const batch = { ...m.batch, requests }
    const proposed = replica.signed({ ...m.proposed, digest: replica.digestOf(batch) })
    return replaceMessage(flight, { ...m, batch, proposed })
  },
})
