/**
 * The metrics of a gateway. They have etcd's names where they mean the same. A gateway has no log,
 * no store and no peers.
 */
import { Registry } from 'prom-client'
import { VERSION } from '../../base/version.js'
import type { WatchStats } from '../../machine/watch/hub.js'
import type { CallTally } from '../../rpc/call-tally.js'
import type { OutcomeCounters } from '../../server/etcd/outcomes.js'
import { registerCallMetrics } from '../status/metrics/network.js'
import { processMetrics } from '../status/metrics/process.js'
import { MetricRegistrar } from '../status/metrics/register.js'
import { registerBuildInfo, registerOutcomeMetrics } from '../status/metrics/server.js'
import { registerWatchMetrics } from '../status/metrics/store.js'

export interface GatewayMetricSources {
  readonly memberId: string
  readonly tally: CallTally
  readonly outcomes: Readonly<OutcomeCounters>
  readonly watch: () => WatchStats
  answers(): boolean
  view(): number
  /** Number of replicas that cannot be reached. */
  unreachable(): number
  /** Number of reply signatures that were verified, and of those that were already known. */
  signatures(): { readonly verifications: number; readonly remembered: number }
}

export class GatewayMetrics {
  readonly #registry = new Registry()
  readonly #process = processMetrics()

  constructor(numbers: GatewayMetricSources) {
    const to = new MetricRegistrar(this.#registry)
    registerBuildInfo(to, { version: VERSION, protocol: 'pbft', memberId: numbers.memberId })
    to.gauge('etcd_server_has_leader', 'Whether f+1 replicas respond.', () =>
      numbers.answers() ? 1 : 0,
    )
    to.gauge('quorate_term', "PBFT's view, as f+1 replicas report it.", () => numbers.view())
    to.gauge('quorate_gateway_replicas_unreachable', 'Replicas that cannot be reached.', () =>
      numbers.unreachable(),
    )
    to.counter(
      'quorate_signatures_verified_total',
      'Signatures of replies that were verified; a reply under a MAC has none.',
      () => numbers.signatures().verifications,
    )
    to.counter(
      'quorate_signatures_remembered_total',
      'Signatures of replies that were already verified.',
      () => numbers.signatures().remembered,
    )
    registerCallMetrics(to, numbers.tally)
    registerOutcomeMetrics(to, numbers.outcomes)
    registerWatchMetrics(to, numbers.watch, numbers.tally)
  }

  async text(): Promise<{ type: string; text: string }> {
    const text = `${await this.#registry.metrics()}${await this.#process.metrics()}`
    return { type: this.#registry.contentType, text }
  }
}
