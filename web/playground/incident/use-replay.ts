/** A hook that runs the replay in a web worker, and returns its state. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { IncidentFrame } from '../../../src/sim/play/incident/player.js'
import type { Summary } from '../../../src/sim/play/incident/summary.js'
import { workerErrorMessage } from '../words.js'
import type { WorkerCommand, WorkerReply } from './messages.js'

export interface Replay {
  readonly summary: Summary | null
  readonly moment: IncidentFrame | null
  readonly problem: string
  readonly isOpening: boolean
  send(order: WorkerCommand): void
}

export function useReplay(): Replay {
  const [seen, setSeen] = useState<Omit<Replay, 'send'>>({
    ...{ summary: null, moment: null, problem: '', isOpening: false },
  })
  const link = useRef<{ worker: Worker; isBusy: boolean; next: WorkerCommand | null } | null>(null)
  // While the worker is busy, keep only the latest command, so that a dragged cursor does not lag.
  const send = (order: WorkerCommand) => {
    if (link.current === null) return
    const { worker, isBusy, next } = link.current
    if (order.type === 'open')
      setSeen({ summary: null, moment: null, problem: '', isOpening: true })
    if (!isBusy) worker.postMessage(order)
    else if (next?.type !== 'open' || order.type === 'open') link.current.next = order
    link.current.isBusy = true
  }
  useEffect(() => {
    const worker = new Worker(new URL('./replay-worker.ts', import.meta.url), { type: 'module' })
    const own = { worker, isBusy: false, next: null as WorkerCommand | null }
    link.current = own
    const fail = (problem: string) => setSeen((was) => ({ ...was, problem, isOpening: false }))
    worker.addEventListener('error', (event) =>
      fail(`The replay failed: ${workerErrorMessage(event)}`),
    )
    worker.addEventListener('message', ({ data }: MessageEvent<WorkerReply>) => {
      if (data.type === 'refused') fail(data.why)
      else if (data.type === 'moment')
        setSeen((was) => ({ ...was, moment: data.moment, problem: '' }))
      else setSeen({ summary: data.summary, moment: null, problem: '', isOpening: false })
      own.isBusy = own.next !== null
      if (own.next !== null) worker.postMessage(own.next)
      own.next = null
    })
    return () => worker.terminate()
  }, [])
  return { ...seen, send }
}
