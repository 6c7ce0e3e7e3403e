/** Stored logs replay by the features of their time (test/released/logs.mjs). */
import { describe, expect, it } from 'vitest'
import { NO_ANSWER } from '../../../src/machine/answers.js'
import { isolateMachine } from '../../../src/machine/isolated.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { type RecordedLog, replay } from '../../released/replay.mjs'
import { releasesWith, sampleOf } from '../../released/samples.mjs'

const CODE = { SessionMachine, KvMachine, isolateMachine, NO_ANSWER }

describe.each(releasesWith('logs'))('as in %s', (release) => {
  const logs = sampleOf<RecordedLog[]>(release, 'logs').map((log) => [log.name, log] as const)

  it.each(logs)('the log of %s gives the same results, hashes and snapshots', (_, log) => {
    expect(replay(CODE, log)).toEqual(log.outcomes)
  })
})
