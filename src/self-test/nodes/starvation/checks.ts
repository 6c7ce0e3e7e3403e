/** Bounds the outages, view changes and retransmissions that faulty replicas may cause. */
import { present } from '../../../base/assert.js'
import { crc32c } from '../../../base/crc32c.js'
import { faultsMax } from '../../../consensus/pbft/quorum.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'

const POLL_INTERVAL_MS = 50
const SMALL_BYTES_MAX = 4 * 1024
/** The limit on resent messages per peer. The core allows 512 at once, and 800 more a second. */
const RESENT_PER_SECOND_MAX = 2_000

// The durations below are in request timeouts. They repeat docs/internals/pbft.md#timeouts instead
// of importing the core's constants, so that a wrong constant fails the checks.
/** A client broadcasts a request after half of its own timeout at the latest. */
const CLIENT_BROADCAST = 2.5
const BACKUP_BROADCAST = 3
/** The limit for a small request. A larger one has twice the time. */
const WORKING_PRIMARY = 3
const IDLE_PRIMARY = 2
const VIEW_CHANGE = 2
const TRIAL = 30
const LEFT_ALONE = 2
/** Extra time per faulty primary, for one view change's messages and the client's next write. */
const MARGIN = 1.5
/** Tolerance for the delay with which polling sees a view begin, or a replica leave it. */
const OBSERVATION = 0.5

export interface OutageConditions {
  /** The client talks to one backup only, which has to broadcast its requests. */
  readonly isThroughNode: boolean
  readonly valueBytes: number
}

export function isLarge({ valueBytes }: OutageConditions): boolean {
  return valueBytes > SMALL_BYTES_MAX
}

/**
 * Returns the longest outage that the timeouts allow if all faulty replicas lead in turn. Each opens
 * its view just in time, and then stalls for as long as it may. Each timeout doubles the next ones.
 */
export function outageMsMax({ plan }: Cluster, conditions: OutageConditions): number {
  const working = WORKING_PRIMARY * (isLarge(conditions) ? 2 : 1)
  // The client's wait overlaps with the first view change.
  let timeouts = Math.max(CLIENT_BROADCAST, VIEW_CHANGE)
  if (conditions.isThroughNode) timeouts += BACKUP_BROADCAST
  for (let turn = 0; turn < faultsMax(plan.members); turn++) {
    if (turn > 0) timeouts += VIEW_CHANGE * 2 ** turn
    timeouts += Math.max(working, IDLE_PRIMARY * 2 ** turn) + MARGIN
  }
  return timeouts * plan.timing.electionTimeoutMs
}

/**
 * Calls `onDeposed` whenever a correct replica leaves a correct primary's view too early. A view
 * may end after the primary's trial period, or to bring back a replica that has left it alone.
 */
export async function watchPrimaries(
  cluster: Cluster,
  onDeposed: (description: string) => void,
): Promise<never> {
  const { world, members, plan } = cluster
  const timeoutMs = plan.timing.electionTimeoutMs
  const correct = members.filter(({ isByzantine }) => !isByzantine)
  const viewOf = ({ node }: Member): number => node?.replica.term ?? 0
  // The first primary's trial period may have begun at any time before this call.
  let slackMs = world.now
  let led: { view: number; primary: Member; mayEndAt: number } | null = null
  for (; ; slackMs = 0) {
    const view = Math.max(...correct.map(viewOf))
    if (led !== null && view > led.view) {
      const leaver = present(correct.find((one) => viewOf(one) === view))
      if (world.now < led.mayEndAt)
        onDeposed(`${leaver.label} left view ${led.view} of the correct ${led.primary.label}`)
      led = null
    }
    const primary = correct.find((one) => one.node?.replica.leads && viewOf(one) === view)
    if (primary !== undefined)
      led ??= { view, primary, mayEndAt: world.now + (TRIAL - OBSERVATION) * timeoutMs - slackMs }
    if (led !== null && members.some((one) => viewOf(one) > view))
      led.mayEndAt = Math.min(led.mayEndAt, world.now + (LEFT_ALONE - OBSERVATION) * timeoutMs)
    await cluster.sleep(POLL_INTERVAL_MS)
  }
}

/** Checks how often a correct replica resends identical messages to a faulty one. */
export class Retransmissions {
  perSecondMax = 0
  readonly #cluster: Cluster

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  watch(sender: Member, receiver: Member): void {
    const { world } = this.#cluster
    const { communicator } = present(sender.node)
    const send = communicator.send.bind(communicator)
    const sent = new Set<number>()
    let [second, count] = [0, 0]
    communicator.send = (to, bytes) => {
      send(to, bytes)
      if (to !== receiver.config.name) return
      const checksum = crc32c(bytes)
      if (!sent.has(checksum)) return void sent.add(checksum)
      if (world.now >= second + 1_000) [second, count] = [world.now, 0]
      this.perSecondMax = Math.max(this.perSecondMax, ++count)
      const text = () => `${sender.label} sent ${count} messages to ${to} again within a second`
      check(count <= RESENT_PER_SECOND_MAX, 'retransmissions', text)
    }
  }
}
