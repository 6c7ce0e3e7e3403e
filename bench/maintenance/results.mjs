// The points of the maintenance benchmark, as lines on the terminal and as tables of the performance page.
import { readFileSync, writeFileSync } from 'node:fs'
import { encodeMessage } from '../../dist/consensus/pbft/codec.js'
import { megabytes, rowOf } from '../figures/cells.mjs'
import { duration, number, paragraph, table, withBlock } from '../figures/markdown.mjs'
import { SYSTEMS } from '../overload/matrix.mjs'
import { OPERATIONS } from './operations.mjs'
import { SNAPSHOT_ENTRIES, STORES, WRITE_BYTES } from './workload.mjs'

export const MATRIX = {
  protocol: ['raft', 'pbft'],
  store: Object.keys(STORES),
  operation: Object.keys(OPERATIONS),
}

const COLUMNS = {
  'catch-up': (point) => duration(point.catchUpMs),
  sent: (point) => megabytes(point.sentBytes),
  written: (point) => megabytes(point.writtenBytes),
  snapshots: (point) => point.snapshots,
  'longest pause': (point) => duration(point.pauseMs),
  'leader changes': (point) => point.leaderChanges,
  'peak memory': (point) => megabytes(point.peakMemoryBytes),
}

const RESTART_COLUMNS = {
  'missed entries': (point) => number(point.missedEntries),
  'their size': (point) => megabytes(missedBytesOf(point)),
  received: (point) => megabytes(point.receivedBytes),
  ratio: (point) => number(point.receivedBytes / missedBytesOf(point)),
}

const CHANGE_COLUMNS = { 'pause during the command': (point) => duration(point.changePauseMs) }

export function isSamePoint(a, b) {
  return Object.keys(MATRIX).every((key) => a[key] === b[key])
}

export function describePoint(point) {
  const extra = { restart: RESTART_COLUMNS, replace: CHANGE_COLUMNS }[point.operation]
  const cells = Object.entries({ ...COLUMNS, ...extra }).map(
    ([name, cell]) => `${name} ${cell(point)}`,
  )
  const options = Object.keys(MATRIX).map((key) => `--${key} ${point[key]}`)
  return `${options.join(' ')}\n    ${cells.join(', ')}`
}

/** Throws if a selected point is missing, so that a partial run cannot pass for a whole one. */
export function render(results, selected, page) {
  const points = selected.map((fields) => rowOf(results, fields))
  const tableOf = (operation) => {
    const rows = points
      .filter((point) => point.operation === operation)
      .map((point) => [
        `${SYSTEMS[point.protocol].label}, ${STORES[point.store].label}`,
        ...Object.values(COLUMNS).map((cell) => cell(point)),
      ])
    const head = [OPERATIONS[operation].label, ...Object.keys(COLUMNS)]
    return rows.length === 0 ? [] : table(head, rows)
  }
  const block = [
    ...MATRIX.operation.map(tableOf),
    paragraph(`Measured with ${[...new Set(points.map(({ machine }) => machine))].join(' or ')}.`),
  ]
  writeFileSync(
    page,
    withBlock(readFileSync(page, 'utf8'), 'maintenance', block.flat().join('\n\n')),
  )
}

/** A lower bound: keys and values, and over PBFT each request's signature and each batch's certificate. */
function missedBytesOf({ protocol, missedEntries }) {
  if (protocol === 'raft') return missedEntries * WRITE_BYTES
  const [command, auth, signature] = [WRITE_BYTES, 32 + 64, 64].map((n) => new Uint8Array(n))
  const slot = { epoch: 0, view: 0, index: SNAPSHOT_ENTRIES, digest: '00'.repeat(32) }
  const message = {
    type: 'CommittedBatch',
    commits: ['n1', 'n2', 'n3'].map((sender) => ({ type: 'Commit', ...slot, sender, signature })),
    batch: { time: Date.now(), requests: [{ session: 1, seq: 1, ackedThrough: 0, command, auth }] },
  }
  return missedEntries * encodeMessage(message).length
}
