/** What an instance has counted since it was opened, for its metrics. */
export class Counters {
  writes = 0
  conflicts = 0
  /** It has only the queues and crons that the program works on. */
  readonly queues = new Map<string, { returned: number; threw: number; lostClaims: number }>()

  of(queue: string) {
    const counts = this.queues.get(queue) ?? { returned: 0, threw: 0, lostClaims: 0 }
    this.queues.set(queue, counts)
    return counts
  }
}
