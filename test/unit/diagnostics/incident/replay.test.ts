/** Cores of the simulator are recorded through its faults and changes of members, and replayed. */

import { beforeAll, describe, expect, it } from 'vitest'
import { type Incident, openIncident } from '../../../../src/diagnostics/incident/incident.js'
import { recordablePbft } from '../../../../src/diagnostics/incident/pbft.js'
import { recordableRaft } from '../../../../src/diagnostics/incident/raft.js'
import { PRODUCTION_LIMITS } from '../../../../src/sim/limits.js'
import { pbftSim } from '../../../../src/sim/pbft.js'
import { IncidentPlayer } from '../../../../src/sim/play/incident/player.js'
import { raftSim } from '../../../../src/sim/raft.js'
import { NO_DEMANDS } from '../../../../src/sim/run/options.js'
import { runSeed } from '../../../../src/sim/run/run.js'
import { type SwarmOptions, withMemberChanges } from '../../../../src/sim/swarm.js'
import { searchSeeds } from '../../../support/seeds.js'
import { type Recorded, recordSeed } from './support.js'

const FAULTS = {
  forMs: 3_000,
  adjust: (drawn: SwarmOptions) => withMemberChanges({ ...drawn, nodes: 4 }),
}

/** Whether a node has restarted, one has several recorded states, and all states fit into the recorder. */
function isWorthReplaying({ files }: { readonly files: readonly Recorded[] }): boolean {
  const surveys = openIncident(files).tracks.map(({ survey }) => survey)
  return (
    new Set(files.map(({ node }) => node)).size < files.length &&
    surveys.some(({ comparisons }) => comparisons.length > 1) &&
    !surveys.some(({ hasTooLargeState }) => hasTooLargeState)
  )
}

function expectExact({ tracks, twoEntries, twoLeaders }: Incident, files: readonly Recorded[]) {
  expect(tracks.length).toBeGreaterThan(2)
  for (const { survey } of tracks) {
    const { comparisons, recording } = survey
    expect(survey).toMatchObject({ thrown: null, violation: null, replayedInputs: survey.inputs })
    expect(comparisons.map((one) => one.replayed)).toEqual(comparisons.map((one) => one.recorded))
    expect(comparisons.at(-1)?.replayed).toBe(
      files.find(({ name }) => name === recording.file)?.hash,
    )
  }
  expect([twoEntries, twoLeaders]).toEqual([null, null])
}

describe('a replay', () => {
  let raft: ReturnType<typeof recordSeed>
  let incident: Incident
  beforeAll(() => {
    raft = searchSeeds(
      (seed) => recordSeed(raftSim, recordableRaft, { ...FAULTS, seed, bytes: 65_536 }),
      isWorthReplaying,
    )
    incident = openIncident(raft.files)
  })

  it('ends in the state of each Raft core, through several recorded states', () => {
    expectExact(incident, raft.files)
  })

  it('ends in the state of each PBFT core, whose digests are inputs', { tags: 'slow' }, () => {
    const { files } = searchSeeds(
      (seed) => recordSeed(pbftSim, recordablePbft, { ...FAULTS, seed, bytes: 400_000 }),
      isWorthReplaying,
    )
    expectExact(openIncident(files), files)
  })

  it('has the limits within which a leader held its log', { tags: 'slow' }, () => {
    // Without `keepBytes`, only the size of the snapshot lets it hold anything.
    const limits = { ...PRODUCTION_LIMITS, snapshotMs: 200, raft: { keepBytes: 0 } }
    const adjust = (drawn: SwarmOptions) => ({
      ...FAULTS.adjust(drawn),
      snapshotEntries: 5,
      limits,
    })
    const hasHolding = ({ bytes }: Recorded) => Buffer.from(bytes).includes('isMemoryLow')
    const { files } = searchSeeds(
      (seed) => recordSeed(raftSim, recordableRaft, { ...FAULTS, adjust, seed }),
      (recorded) => recorded.files.some(hasHolding),
    )
    expectExact(openIncident(files), files)
  })

  it('is of a run that the recorder has not changed', () => {
    const { traceHash } = runSeed({ ...FAULTS, seed: raft.seed, sim: raftSim, demands: NO_DEMANDS })
    expect(raft.traceHash).toBe(traceHash)
  })

  it('lines up clocks by messages although the wall clocks are wrong', () => {
    // The error is bounded by the fastest messages, and the nodes must live long enough to exchange some.
    const adjust = (drawn: SwarmOptions): SwarmOptions => ({
      ...drawn,
      nodes: 3,
      latencyMs: 1,
      kinds: new Set(['message-delayed', 'message-lost']),
      memberChanges: false,
    })
    const { files } = recordSeed(raftSim, recordableRaft, { seed: 1, forMs: 3_000, adjust })
    const firsts = files.slice(0, 3)
    const { tracks } = openIncident(firsts)
    const errorsMs = tracks.map(({ offsetMs }, i) => offsetMs + (firsts[i]?.aheadMs ?? 0))
    expect(tracks.length).toBeGreaterThan(2)
    expect(Math.max(...errorsMs) - Math.min(...errorsMs)).toBeLessThan(2)
  })

  it('shows the same moment after going back as on the way there', () => {
    const player = new IncidentPlayer(incident)
    let atMs = incident.fromMs
    const hasLog = () => player.moment.scene.nodes.some(({ core }) => (core?.log.length ?? 0) > 1)
    // At a given time all nodes may be down.
    do {
      atMs += 300
      player.seek(atMs)
    } while (!hasLog() && atMs < incident.toMs)
    const { scene } = player.moment
    expect(hasLog()).toBe(true)
    player.seek(incident.toMs)
    player.seek(atMs)
    expect(player.moment.scene).toEqual(scene)
    player.step()
    const steppedMs = player.moment.scene.atMs
    player.step()
    expect(player.moment.scene.atMs).toBeGreaterThan(steppedMs)
    player.stepBack()
    expect(player.moment.scene.atMs).toBeCloseTo(steppedMs, 1)
  })
})
