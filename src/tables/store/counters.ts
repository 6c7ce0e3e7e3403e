/** The counters behind the metrics of a tables instance. */
export class Counters {
  writes = 0
  conflicts = 0
  /** Job outcomes by queue name, only for the queues and cron jobs that this instance works on. */
  readonly queues = new Map<string, { returned: number; threw: number; lostClaims: number }>()

  of(queue: string) {
    const counts = this.queues.get(queue) ?? { returned: 0, threw: 0, lostClaims: 0 }
    this.queues.set(queue, counts)
    return counts
  }
}
