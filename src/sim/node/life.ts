/**
 * The lifecycle of a node's process. A process's pending tasks are dropped when it exits. Tasks
 * that arrive while it is suspended run in order on resume, so timers and messages are late, as
 * after SIGSTOP.
 */
export class ProcessLifecycle {
  /** Identifies a run of the process. It changes at each start and end. */
  #generation = 0
  #alive = false
  #paused = false
  #backlog: (() => void)[] = []
  /** The timers that are due, while timers are held back. Otherwise null. */
  #heldTimers: (() => void)[] | null = null

  get alive(): boolean {
    return this.#alive
  }

  get paused(): boolean {
    return this.#paused
  }

  begin(): void {
    this.#turn(true)
  }

  end(): void {
    this.#turn(false)
  }

  /** Returns a function that reports whether the process has neither exited nor restarted since. */
  witness(): () => boolean {
    const generation = this.#generation
    return () => generation === this.#generation
  }

  pause(): void {
    if (this.#alive) this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    const backlog = this.#backlog
    this.#backlog = []
    for (const task of backlog) task()
  }

  /** Holds back the timers that become due, until the returned function is called. */
  holdTimers(): () => void {
    const held = this.#heldTimers ?? []
    this.#heldTimers = held
    return () => {
      if (this.#heldTimers === held) this.#heldTimers = null
      for (const task of held.splice(0)) task()
    }
  }

  /** Wraps the task of a timer, so that `holdTimers` delays it. */
  timer(task: () => void): () => void {
    return () => (this.#heldTimers === null ? task() : this.#heldTimers.push(this.guarded(task)))
  }

  /** Wraps a task so that it waits while the process is paused, and is dropped if it exits. */
  guarded(task: () => void): () => void {
    const generation = this.#generation
    const run = () => {
      if (generation !== this.#generation) return
      if (this.#paused) this.#backlog.push(run)
      else task()
    }
    return run
  }

  /** Runs the task now, or when the process resumes. */
  run(task: () => void): void {
    if (this.#paused) this.#backlog.push(this.guarded(task))
    else task()
  }

  /** Runs a disk completion now or on resume. The disk itself drops those of exited processes. */
  whenAwake(task: () => void): void {
    if (this.#paused) this.#backlog.push(task)
    else task()
  }

  #turn(alive: boolean): void {
    this.#generation++
    this.#alive = alive
    this.#paused = false
    this.#backlog = []
    this.#heldTimers = null
  }
}
