/** Runs and counts the checks of a script that launch.mjs has started. */
export class Suite {
  #name
  #counts = { passed: 0, failed: 0 }

  constructor(name) {
    this.#name = name
    // The first process of a PID namespace ignores signals that it does not handle.
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))
  }

  /** Prints the result, and returns whether the check has passed. */
  async check(name, run) {
    const began = performance.now()
    const error = await run().then(
      () => null,
      (thrown) => thrown,
    )
    const seconds = ((performance.now() - began) / 1000).toFixed(0)
    console.log(`${error ? 'FAILED' : 'ok    '} ${name} (${seconds} s)`)
    if (error) console.log(`  ${error.stack}`)
    this.#counts[error ? 'failed' : 'passed']++
    return error === null
  }

  exit() {
    const { passed, failed } = this.#counts
    console.log(`${this.#name}: ${passed} passed, ${failed} failed, 0 skipped`)
    process.exit(failed === 0 ? 0 : 1)
  }
}
