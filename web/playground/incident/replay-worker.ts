/** The web worker that replays the recordings, so that the page stays responsive. */
import { openIncident } from '../../../src/diagnostics/incident/incident.js'
import { IncidentPlayer } from '../../../src/sim/play/incident/player.js'
import type { WorkerCommand, WorkerReply } from './messages.js'

let player: IncidentPlayer | null = null

self.addEventListener('message', ({ data }: MessageEvent<WorkerCommand>) => {
  try {
    self.postMessage(answered(data))
  } catch (error) {
    self.postMessage({ type: 'refused', why: error instanceof Error ? error.message : '' })
  }
})

function answered(order: WorkerCommand): WorkerReply {
  if (order.type === 'open') {
    player = new IncidentPlayer(openIncident(order.files, order))
    return { type: 'opened', summary: player.summary }
  }
  if (player === null) return { type: 'refused', why: 'No recording is open.' }
  if (order.type === 'seek') player.seek(order.atMs)
  else if (order.type === 'step') player.step()
  else player.stepBack()
  return { type: 'moment', moment: player.moment }
}
