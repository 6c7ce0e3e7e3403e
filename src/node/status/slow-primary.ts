/** Reports a PBFT primary that serves some requests while it lets others fail. */
import { keepNewest } from '../../base/oldest.js'
import type { Request } from '../../consensus/contract.js'
import { clientOf } from '../../consensus/pbft/requests/quota.js'
import { problem } from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { Node } from '../node.js'

/**
 * How long a slow primary stays reported. It is often replaced within seconds, which is too short
 * for an operator or a metrics scrape to notice.
 */
const REPORTED_MS = 120_000
/**
 * A primary is reported once a client key has been displaced from this many batches and for this
 * long, and none of its commands was executed. With a correct primary, a retry soon comes first.
 */
const DISPLACED_BATCHES_MIN = 8
const DISPLACED_MS_MIN = 10_000
/** The most client keys whose displacement is tracked. The oldest is dropped. */
const CLIENTS_MAX = 4_096

/** The batches that have displaced a client's commands since the last one was executed. */
interface Displacement {
  /** The agreed time of the first batch (ms). */
  readonly since: number
  batches: number
  lastIndex: number
}

export class SlowPrimaryDetector {
  readonly #node: Node
  readonly #displaced = new Map<string | null, Displacement>()
  /** The view of the last displaced command, and when its first was seen (wall clock, ms). */
  #view = { number: -1, since: 0 }
  /** The last finding that a primary displaces commands. `at` is monotonic (ms). */
  #found: { readonly primary: string; readonly view: number; readonly at: number } | null = null

  constructor(node: Node) {
    this.#node = node
    if (node.protocol.lastDelay === undefined) return
    node.replica.machine.onCommand = (request, isDisplaced) => {
      if (isDisplaced) this.#onDisplaced(request)
      else if (this.#displaced.size > 0) this.#displaced.delete(clientOf(request))
    }
  }

  problems(): Problem[] {
    const [displacing, delaying] = [this.#displacing(), this.#delaying()]
    if (displacing === null) return delaying === null ? [] : [delaying]
    const isOther = delaying !== null && delaying.member !== displacing.member
    return isOther ? [displacing, delaying] : [displacing]
  }

  #onDisplaced(request: Request): void {
    const { replica, life } = this.#node
    const { term: view, core, machine } = replica
    if (view !== this.#view.number) {
      this.#view = { number: view, since: Date.now() }
      this.#displaced.clear()
    }
    const primary = core?.leader ?? null
    // Skip older batches, such as those of a replay, because another primary may have ordered them.
    if (primary === null || machine.time < this.#view.since) return
    const client = clientOf(request)
    const run = this.#displaced.get(client) ?? { since: machine.time, batches: 0, lastIndex: -1 }
    if (run.lastIndex === machine.appliedIndex) return
    run.lastIndex = machine.appliedIndex
    run.batches++
    keepNewest(this.#displaced.set(client, run), CLIENTS_MAX)
    if (run.batches >= DISPLACED_BATCHES_MIN && machine.time - run.since >= DISPLACED_MS_MIN)
      this.#found = { primary, view, at: life.clock.now() }
  }

  #displacing(): Problem | null {
    const { members, life } = this.#node
    const found = this.#found
    if (found === null || life.clock.now() - found.at >= REPORTED_MS) return null
    const member = members.nameOf(found.primary)
    return problem('slow-primary', {
      member,
      what: `${member} has displaced commands as primary`,
      cause: `in view ${found.view}, batch after batch began with commands whose responses filled it, so a client's writes were rejected; ${member} is faulty, or clients request too much data`,
      next: `the replicas keep such a primary for up to ten minutes. If all are reported in turn, read less data in writes. If only ${member} is, ${removalOf(member)}`,
    })
  }

  #delaying(): Problem | null {
    const { protocol, members } = this.#node
    const delay = protocol.lastDelay?.() ?? null
    if (delay === null || delay.agoMs >= REPORTED_MS) return null
    const member = members.nameOf(delay.primary)
    return problem('slow-primary', {
      member,
      what: `${member} has delayed requests as primary`,
      cause: `in view ${delay.view} it ordered some requests while others passed the request timeout; it is overloaded or faulty`,
      next: `the replicas replace such a primary automatically, within ten minutes. If all are reported in turn, reduce the load. If only ${member} is, check its CPU, disk and uplink, or ${removalOf(member)}`,
    })
  }
}

function removalOf(member: string): string {
  return `remove it with the signatures of the others: quorate member replace ${member} --public-key KEY`
}
