import { setTimeout as sleep } from 'node:timers/promises'
import { isQuorateError } from 'quorate/tables'

export const mayPass = (error: unknown): boolean =>
  isQuorateError(error) && (error.kind === 'Unavailable' || error.kind === 'Indeterminate')

/** As a client that repeats its request until it has an answer. */
export async function retried<R>(request: () => Promise<R>): Promise<R> {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!mayPass(error)) throw error
      await sleep(500)
    }
  }
}
