import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/writer.ts',
  find: `      if (error !== null) this.#fail(error)
      else next()
    }
  }

  /**
   * Never retries`,
  replace: `      next()
    }
  }

  /**
   * Never retries`,
  why: 'A node continues after a failed write or sync, and acknowledges data that is lost.',
  seed: 1,
  caughtBy: 'durable-batch',
  needsFaults: true,
}
