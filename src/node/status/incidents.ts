/**
 * Decides when a node's in-memory recording of recent events is written to an incident file. It has
 * no timer of its own, and touches the disk only after an incident. No failure here stops the node.
 */
import type { Log } from '../../base/log.js'
import { VERSION } from '../../base/version.js'
import type { Frame, Reason } from '../../diagnostics/incident/format.js'
import type { Recordable } from '../../diagnostics/incident/recordable.js'
import type { Recorder } from '../../diagnostics/incident/recorder.js'
import { AlarmType } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { StoredIncident } from '../../gen/quorate/v1/incidents.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import type { Recording } from '../../replica/replica.js'
import type { Clock } from '../../replica/surroundings.js'
import type { IncidentSource } from '../../server/incident-service.js'
import { type NodeConfig, RECORDER_BYTES } from '../config.js'
import type { Host } from '../host/host.js'
import type { Lifecycle } from '../life.js'
import { fileNameOf, IncidentFolder } from './incident-folder.js'

/** An incident file also covers this many election timeouts after the incident. */
const AFTERMATH_TIMEOUTS = 5
/** The delay between two attempts to write a file. */
const AGAIN_MS = 10_000

type Recorded = Pick<
  Recorder<never, never>,
  'capture' | 'alarm' | 'applied' | 'isDiskSlow' | 'fromMs'
>

/** An incident that has no file yet. Later incidents go into the same file. */
interface Unwritten {
  readonly name: string
  readonly atMs: number
  dueMs: number
  /** The recording, captured early as the recorder may overwrite it before the file is written. */
  kept: Frame[] | null
}

export interface IncidentParts {
  readonly config: Pick<NodeConfig, 'name' | 'dataDir' | 'limits' | 'timing'>
  readonly log: Log
  readonly life: Pick<Lifecycle, 'atEnd'> & { readonly clock: Pick<Clock, 'now' | 'wall'> }
  /** The store, whose CORRUPT alarm is an incident. Null for a custom state machine. */
  readonly kv: Pick<KvMachine, 'alarms'> | null
  readonly host: Pick<Host, 'isProcess'>
}

export class Incidents implements IncidentSource {
  readonly #parts: IncidentParts
  readonly #bytes: number
  readonly #aftermathMs: number
  /** Null if recording is disabled, and on a simulated machine. */
  readonly #folder: IncidentFolder | null
  #recorder: Recorded | null = null
  #unwritten: Unwritten | null = null
  #writing: Promise<void> | null = null
  #wasCorrupt = false
  #hasFailed = false
  /** Set during a clean shutdown, whose leadership transfer is not an incident. */
  #isLeaving = false

  constructor(parts: IncidentParts) {
    const { dataDir, limits, timing } = parts.config
    this.#parts = parts
    this.#bytes = limits.recorderBytes ?? RECORDER_BYTES
    this.#aftermathMs = AFTERMATH_TIMEOUTS * timing.electionTimeoutMs
    const hasFiles = this.#bytes > 0 && parts.host.isProcess
    this.#folder = hasFiles ? new IncidentFolder(dataDir, limits.diskReserveBytes) : null
  }

  /** Returns what a replica needs to record this core, or undefined if nothing is recorded. */
  recording<M>(core: Recordable<M>): Recording<M> | undefined {
    if (this.#bytes === 0) return undefined
    return {
      ...{ core, bytes: this.#bytes, release: VERSION },
      cpuMs: this.#parts.host.isProcess ? cpuMs : undefined,
      triggered: (reason) => this.#triggered(reason),
      failed: (error) => {
        this.#hasFailed = true
        this.#parts.log.warn(
          { err: error },
          'the recorder has failed; the node continues without it',
        )
      },
    }
  }

  follow(recorder: Recorded | null): void {
    if (recorder === null) return
    this.#recorder = recorder
    const { life } = this.#parts
    life.atEnd('leave', () => {
      this.#isLeaving = true
    })
    life.atEnd('files', async () => {
      // Record an error if the shutdown skipped its `leave` stage, which only a failed node does.
      if (!this.#isLeaving) recorder.alarm('error')
      await this.#writing
      await this.#write(recorder)
      this.#recorder = null
    })
  }

  applied(index: number, ms: number): void {
    this.#recorder?.applied(index, ms)
  }

  /** Writes an incident file if one is due. Returns the write in progress, which never rejects. */
  tick(nowMs: number): Promise<void> | null {
    const recorder = this.#recorder
    if (recorder === null) return null
    const alarms = this.#parts.kv?.alarms ?? []
    const isCorrupt = alarms.some(({ alarm }) => alarm === AlarmType.CORRUPT)
    if (isCorrupt && !this.#wasCorrupt) recorder.alarm('corrupt')
    this.#wasCorrupt = isCorrupt
    if (this.#unwritten !== null && nowMs >= this.#unwritten.dueMs)
      this.#writing ??= this.#write(recorder).finally(() => {
        this.#writing = null
      })
    return this.#writing
  }

  /** Writes an incident file synchronously. Call this when exiting after an unhandled error. */
  writeAtExit(): void {
    const recorder = this.#recorder
    if (recorder === null || recorder.isDiskSlow()) return
    recorder.alarm('error')
    try {
      const name = this.#nameOf('error')
      if (this.#folder?.writeNow(name, recorder.capture()) === 'written') this.#logWritten(name)
    } catch (error) {
      this.#logUnwritten(error)
    }
  }

  get isRecording(): boolean {
    return this.#recorder !== null && !this.#hasFailed
  }

  list(): Promise<readonly StoredIncident[]> {
    return this.#folder?.list() ?? Promise.resolve([])
  }

  read(name: string, at: number, bytesMax: number): Promise<Uint8Array | null> {
    return this.#folder?.read(name, at, bytesMax) ?? Promise.resolve(null)
  }

  capture(): ReturnType<IncidentSource['capture']> {
    if (this.#bytes === 0) return 'it runs with --recorder-bytes 0'
    if (this.#recorder === null) return 'it has not joined its cluster yet, or is stopping'
    return { fileName: this.#nameOf('saved'), frames: this.#recorder.capture() }
  }

  #triggered(reason: Reason): void {
    // A fatal error replaces a pending incident, because it must appear in the file.
    if (this.#isLeaving || (this.#unwritten !== null && reason !== 'error')) return
    const atMs = this.#parts.life.clock.now()
    const name = this.#nameOf(reason)
    this.#unwritten = { name, atMs, dueMs: atMs + this.#aftermathMs, kept: null }
  }

  /** Tries to write the pending incident's file. Never rejects. */
  async #write(recorder: Recorded): Promise<void> {
    const incident = this.#unwritten
    if (incident === null || this.#folder === null) return
    incident.dueMs = this.#parts.life.clock.now() + Math.min(AGAIN_MS, this.#aftermathMs)
    const frames = () => {
      const isInRing = recorder.fromMs <= incident.atMs - this.#aftermathMs
      return isInRing || incident.kept === null ? recorder.capture() : incident.kept
    }
    try {
      const isSlow = recorder.isDiskSlow()
      if (isSlow || (await this.#folder.write(incident.name, frames)) !== 'written') {
        incident.kept ??= recorder.capture()
        return
      }
      this.#logWritten(incident.name)
    } catch (error) {
      this.#logUnwritten(error)
    }
    if (this.#unwritten === incident) this.#unwritten = null
  }

  #nameOf(reason: Reason): string {
    const { life, config } = this.#parts
    return fileNameOf(life.clock.wall(), reason, config.name)
  }

  #logWritten(file: string): void {
    this.#parts.log.info({ file }, 'wrote an incident; see it with `quorate incident open`')
  }

  #logUnwritten(error: unknown): void {
    this.#parts.log.warn({ err: error }, 'an incident could not be written')
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
