import { describe, expect, it } from 'vitest'
import type { StatusResult } from '../../../src/cli/cluster-view.js'
import { collectProblems } from '../../../src/cli/format/problems.js'
import { statusJson, statusTable } from '../../../src/cli/format/status.js'
import { epochLines, suspicionLines } from '../../../src/cli/format/status-pbft.js'
import { problem } from '../../../src/diagnostics/problems.js'
import { PbftStatus, StatusResponse, Suspicion } from '../../../src/gen/quorate/v1/quorate.js'

const SUSPICION = {
  ...Suspicion.decode(new Uint8Array(0)),
  replica: 'n1',
  kind: 'Proposed',
  view: 2,
  index: 7,
  digests: ['aa', 'bb'],
  signatures: [new Uint8Array([1]), new Uint8Array([2])],
}

function node(
  name: string,
  of: Partial<StatusResponse>,
  pbft: Partial<PbftStatus> = {},
): StatusResult {
  const told = {
    ...PbftStatus.decode(new Uint8Array(0)),
    faultyMax: 1,
    active: true,
    highWatermark: 256,
    ...pbft,
  }
  const about = { protocol: 'pbft', role: 'backup', formed: true, term: 2, pbft: told }
  return {
    endpoint: `${name}:1`,
    status: { ...StatusResponse.decode(new Uint8Array(0)), name, ...about, ...of },
  }
}

function column(seen: readonly StatusResult[], name: string): (string | undefined)[] {
  const { head, rows } = statusTable(seen)
  for (const row of rows) expect(row.length).toBe(head.length)
  return rows.map((row) => row[head.indexOf(name)])
}

describe('status of a cluster that runs PBFT', () => {
  it('begins with the warnings of each node', () => {
    const warnings = ['one', 'two']
    const problems = warnings.map((what) => problem('store-almost-full', { what, next: '' }))
    const seen = [node('n1', { warnings, diagnosis: { problems } }), node('n2', {})]
    expect(collectProblems(seen)).toMatchObject([
      { what: 'one', seenBy: ['n1'] },
      { what: 'two', seenBy: ['n1'] },
    ])
    expect(statusJson(seen)[0]?.['warnings']).toEqual(['one', 'two'])
  })

  it('shows view, stable checkpoint, watermarks and suspected replicas', () => {
    const seen = [
      node(
        'n3',
        { role: 'primary' },
        { stableCheckpoint: 128, lowWatermark: 128, highWatermark: 384 },
      ),
      node('n4', {}, { suspicions: [SUSPICION] }),
    ]
    expect(column(seen, 'view')).toEqual(['2', '2'])
    expect(column(seen, 'role')).toEqual(['primary', 'backup'])
    expect(column(seen, 'stable')).toEqual(['128', '0'])
    expect(column(seen, 'window')).toEqual(['128-384', '0-256'])
    expect(column(seen, 'suspects')).toEqual(['-', 'n1'])
  })

  it('explains the views of an epoch above 0', () => {
    const seen = [
      ...['n1', 'n3'].map((name) => node(name, { term: 1_000_002 })),
      node('n4', { term: 999_999 }),
    ]
    expect(epochLines(seen)).toEqual([
      'epoch 1, since a replica has changed: its views begin at 1000000 (n1, n3)',
    ])
    expect(statusJson(seen).map((row) => row['epoch'])).toEqual([1, 1, 0])
  })

  it('is not affected by a node that claims to be far ahead', () => {
    const ahead = [1_000_000, 40, 40, 25].map((appliedIndex, i) =>
      node(`n${i + 1}`, { appliedIndex }),
    )
    expect(column(ahead, 'trails by')).toEqual(['0', '0', '0', '15'])
    expect(statusJson(ahead).map((row) => row['lag'])).toEqual([0, 0, 0, 15])
  })

  it('shows nodes that change the view, are mute, diverged or unavailable', () => {
    const seen: StatusResult[] = [
      node('n1', {}, { active: false }),
      node('n2', {}, { mute: true }),
      node('n3', {}, { diverged: true }),
      { endpoint: 'n4:1', error: 'refused' },
    ]
    expect(column(seen, 'role')).toEqual(['changes view', 'mute', 'diverged', 'no answer: refused'])
  })

  it('shows each contradiction once with its witnesses, and the evidence in JSON', () => {
    const seen = [
      node('n2', {}, { suspicions: [SUSPICION] }),
      node('n3', {}, { suspicions: [SUSPICION] }),
    ]
    expect(suspicionLines(seen)).toEqual([
      'n1 signed two different proposals for index 7 in view 2, says n2, n3 (both signatures: --json)',
    ])
    expect(statusJson(seen)[0]?.['suspicions']).toMatchObject([
      { replica: 'n1', kind: 'Proposed', digests: ['aa', 'bb'], signatures: ['01', '02'] },
    ])
  })
})
