/** The rules of a box office: a seat is held for ten minutes, sold once, and confirmed by mail. */
import { queue, type Tx, table } from 'quorate/tables'

export const layout = {
  seats: table<{ email: string; ticket?: string }>(),
  mail: queue<{ to: string; text: string }>(),
}

export class Declined extends Error {}

export async function hold({ seats }: Tx<typeof layout>, id: string, email: string) {
  if (await seats.get(id)) throw new Declined(`${id} is taken`)
  seats.set(id, { email }, { ttlMs: 600_000 })
  return `${id} is yours for ten minutes`
}

export async function buy({ seats, mail }: Tx<typeof layout>, id: string, email: string) {
  const seat = await seats.get(id)
  if (seat?.email !== email || seat.ticket) throw new Declined(`you do not hold ${id}`)
  const ticket = crypto.randomUUID()
  seats.set(id, { email, ticket })
  const text = `${id} is sold with ticket ${ticket}`
  // Committed with the seat, or not at all.
  mail.add({ to: email, text })
  return text
}
