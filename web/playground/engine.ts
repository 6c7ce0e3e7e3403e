/** The page's handle on the simulation worker, which replies to each command with the new state. */
import type { View, WorkerCommand, WorkerReply } from './messages.js'
import { workerErrorMessage } from './words.js'

export class SimulationWorker {
  readonly #worker: Worker
  /** The number of commands that the worker has not replied to yet. */
  #waiting = 0

  constructor(
    onReport: (report: WorkerReply) => void,
    /** The worker itself failed. */
    onCrash: (message: string) => void,
  ) {
    this.#worker = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' })
    this.#worker.addEventListener('message', ({ data }: MessageEvent<WorkerReply>) => {
      this.#waiting--
      onReport(data)
    })
    this.#worker.addEventListener('error', (event) => {
      this.#waiting--
      onCrash(workerErrorMessage(event))
    })
  }

  get isBusy(): boolean {
    return this.#waiting > 0
  }

  send(order: WorkerCommand): void {
    this.#waiting++
    this.#worker.postMessage(order)
  }
}

/** Returns the new view, with the previous events if the worker sent none. */
export function mergeViews(before: View | null, view: View): View {
  return { ...view, happenings: view.happenings ?? before?.happenings ?? [] }
}
