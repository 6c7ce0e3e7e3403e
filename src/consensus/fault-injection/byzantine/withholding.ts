/** Replicas that hold back what they should send. */
import { type Behaviour, type Flight, instead } from './faulty-replica.js'

/** It receives everything and sends nothing. */
export const silent = (): Behaviour => ({ send: () => [], answer: () => null })

/** It is honest to some replicas and silent to the others. */
export const muteToSome = (): Behaviour => ({
  send: (flight, replica) => (replica.isOther(flight.to) ? [] : [flight]),
})

/** Part of the request timeout that it lets pass. */
const SHARE = 0.6

/**
 * It does everything just before the others time out (Aardvark, Clement et al. 2009 §4): a primary
 * that slows the cluster down and is never replaced.
 */
export function slow(): Behaviour {
  let held: { readonly due: number; readonly flight: Flight }[] = []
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

/** As primary it never proposes the requests of some clients (Aardvark, 2009 §4: fairness). */
export const starve = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m } = flight
    if (m.type !== 'PrePrepare' || m.batch === null || m.proposed.sender !== replica.id)
      return [flight]
    const requests = m.batch.requests.filter(({ session }) => session === 0 || session % 2 === 0)
    if (requests.length === m.batch.requests.length) return [flight]
    const batch = { ...m.batch, requests }
    const proposed = replica.signed({ ...m.proposed, digest: replica.digestOf(batch) })
    return instead(flight, { ...m, batch, proposed })
  },
})
