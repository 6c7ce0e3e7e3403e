/** The page's handle on the simulation worker, which replies to each command with the new state. */
import type { Order, Report, View } from './messages.js'
import { crashWords } from './words.js'

export class Engine {
  readonly #worker: Worker
  /** The number of commands that the worker has not replied to yet. */
  #waiting = 0

  constructor(
    onReport: (report: Report) => void,
    /** The worker itself failed. */
    onCrash: (message: string) => void,
  ) {
    this.#worker = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' })
    this.#worker.addEventListener('message', ({ data }: MessageEvent<Report>) => {
      this.#waiting--
      onReport(data)
    })
    this.#worker.addEventListener('error', (event) => {
      this.#waiting--
      onCrash(crashWords(event))
    })
  }

  get isBusy(): boolean {
    return this.#waiting > 0
  }

  send(order: Order): void {
    this.#waiting++
    this.#worker.postMessage(order)
  }
}

/** Returns the new view, with the previous events if the worker sent none. */
export function merged(before: View | null, view: View): View {
  return { ...view, happenings: view.happenings ?? before?.happenings ?? [] }
}
