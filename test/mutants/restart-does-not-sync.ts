import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/open.ts',
  find: `    if (unwritten !== null) done(unwritten, null)
    else file.datasync(done)
`,
  replace: `    done(unwritten, null)
`,
  why: 'A restarted node treats the log that it reads as durable without a sync, although the last process may have ended before its own.',
  seed: 60,
  caughtBy: 'durable-batch',
  needsFaults: true,
}
