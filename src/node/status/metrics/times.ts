/** Durations of background work, with etcd's histograms, and results of health probes. */
import { Counter, Gauge, Histogram, type Registry } from 'prom-client'

const powersOfTwo = (first: number, count: number) =>
  Array.from({ length: count }, (_, i) => first * 2 ** i)

export class BackgroundMetrics {
  readonly #registry: Registry
  readonly #hash: Histogram
  readonly #hashAt: Histogram
  readonly #pause: Histogram
  readonly #compaction: Histogram
  readonly #compactedAt: Gauge
  readonly #snapshot: Histogram
  readonly #leaseTtl: Histogram
  readonly #healthy: Counter
  readonly #unhealthy: Counter
  readonly #checks: Counter
  readonly #passing: Gauge
  readonly #lateHeartbeats: Counter
  #tickedAt: number | null = null

  constructor(registry: Registry) {
    this.#registry = registry
    const seconds = powersOfTwo(0.01, 15)
    this.#hash = this.#histogram(
      'etcd_mvcc_hash_duration_seconds',
      'Duration of each Hash.',
      seconds,
    )
    this.#hashAt = this.#histogram(
      'etcd_mvcc_hash_rev_duration_seconds',
      'Duration of each HashKV.',
      seconds,
    )
    this.#pause = this.#histogram(
      'etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds',
      'Duration of each slice of work that frees compacted versions.',
      powersOfTwo(1, 13),
    )
    this.#compaction = this.#histogram(
      'etcd_debugging_mvcc_db_compaction_total_duration_milliseconds',
      'Time from a compaction until all compacted versions are freed.',
      powersOfTwo(100, 14),
    )
    this.#snapshot = this.#histogram(
      'etcd_debugging_snap_save_total_duration_seconds',
      "Time until a snapshot of this node's state is on disk.",
      powersOfTwo(0.001, 14),
    )
    this.#leaseTtl = this.#histogram(
      'etcd_debugging_lease_ttl_total',
      'TTLs of leases granted through this member (s).',
      powersOfTwo(1, 24),
    )
    this.#healthy = this.#counter(
      'etcd_server_health_success',
      'Probes of /health that found the member healthy.',
    )
    this.#unhealthy = this.#counter(
      'etcd_server_health_failures',
      'Probes of /health that found the member unhealthy.',
    )
    const registers = [registry]
    this.#compactedAt = new Gauge({
      name: 'etcd_debugging_mvcc_db_compaction_last',
      help: 'When the last compaction ended (s since 1970); 0 if none has since the start.',
      registers,
    })
    this.#checks = new Counter({
      name: 'etcd_server_healthchecks_total',
      help: 'Checks of /livez and /readyz, by outcome.',
      labelNames: ['type', 'name', 'status'],
      registers,
    })
    this.#passing = new Gauge({
      name: 'etcd_server_healthcheck',
      help: 'Whether each check passed when it last ran.',
      labelNames: ['type', 'name'],
      registers,
    })
    this.#lateHeartbeats = this.#counter(
      'etcd_server_heartbeat_send_failures_total',
      'Heartbeats of this leader that a busy process delayed to at least twice their interval.',
    )
  }

  hashed(seconds: number): void {
    this.#hash.observe(seconds)
  }

  hashedAt(seconds: number): void {
    this.#hashAt.observe(seconds)
  }

  slice(ms: number): void {
    this.#pause.observe(ms)
  }

  compacted(ms: number): void {
    this.#compaction.observe(ms)
    this.#compactedAt.set(Math.floor(Date.now() / 1_000))
  }

  snapshotSaved(seconds: number): void {
    this.#snapshot.observe(seconds)
  }

  leaseGranted(ttlSeconds: number): void {
    this.#leaseTtl.observe(ttlSeconds)
  }

  probed(healthy: boolean): void {
    if (healthy) this.#healthy.inc()
    else this.#unhealthy.inc()
  }

  checked(type: string, name: string, passed: boolean): void {
    this.#checks.inc({ type, name, status: passed ? 'success' : 'error' })
    this.#passing.set({ type, name }, passed ? 1 : 0)
  }

  /**
   * Detects late heartbeats, which a leader sends at ticks. Returns the time since the previous
   * tick if this one is late on a leader, otherwise null.
   */
  ticked(nowMs: number, lateMs: number, leads: () => boolean): number | null {
    const sinceMs = nowMs - (this.#tickedAt ?? nowMs)
    this.#tickedAt = nowMs
    if (sinceMs <= lateMs || !leads()) return null
    this.#lateHeartbeats.inc()
    return sinceMs
  }

  #histogram(name: string, help: string, buckets: number[]): Histogram {
    return new Histogram({ name, help, buckets, registers: [this.#registry] })
  }

  #counter(name: string, help: string): Counter {
    return new Counter({ name, help, registers: [this.#registry] })
  }
}
