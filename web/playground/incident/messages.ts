/** The messages between the incident page and the worker that replays the recordings. */
import type { IncidentFile } from '../../../src/diagnostics/incident/incident.js'
import type { IncidentFrame } from '../../../src/sim/play/incident/player.js'
import type { Summary } from '../../../src/sim/play/incident/summary.js'

export type WorkerCommand =
  | { readonly type: 'open'; readonly files: readonly IncidentFile[]; readonly replaysAll: boolean }
  | { readonly type: 'seek'; readonly atMs: number }
  | { readonly type: 'step' }
  | { readonly type: 'back' }

export type WorkerReply =
  | { readonly type: 'opened'; readonly summary: Summary }
  | { readonly type: 'moment'; readonly moment: IncidentFrame }
  | { readonly type: 'refused'; readonly why: string }
