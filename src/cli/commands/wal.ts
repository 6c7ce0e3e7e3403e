/** `wal dump` and `wal verify`. They change nothing. */

import { bytesText } from '../../base/bytes-text.js'
import { STORE } from '../../machine/identity.js'
import { CliError, EXIT } from '../errors.js'
import { note, print, printJson } from '../output.js'
import { type VerifiedSnapshots, verifySnapshots } from '../wal-view/snapshot-view.js'
import {
  detectFormatter,
  formatRecord,
  type InspectedWal,
  inspect,
  lostRecord,
  readMachineName,
  walFolder,
} from '../wal-view/wal-view.js'
import type { RecordFormatter } from '../wal-view/words.js'

interface WalFlags {
  readonly json?: boolean
  readonly values?: boolean
}

/** Prints all intact records, including those after a corrupted part. */
export async function dump(dir: string, flags: WalFlags): Promise<number> {
  const folder = walFolder(dir)
  const { recovered, identity, refusal } = await inspect(folder)
  if (flags.json !== true && identity !== null)
    note(`node ${identity.nodeId} of cluster ${identity.clusterId}, directory ${identity.uid}`)
  const machine = readMachineName(folder)
  if (flags.json !== true && machine === undefined)
    note('no node.json names the state machine: commands are read as those of the key-value store')
  const view = {
    isOwnMachine: (machine ?? STORE.name) !== STORE.name,
    showsValues: flags.values === true,
  }
  const words = detectFormatter(recovered.items)
  for (const item of recovered.items) {
    if (item.kind === 'lost') {
      const lost = lostRecord(item, words)
      if (flags.json === true) printJson({ kind: 'lost', records: [lost.json] })
      else print(`damaged: ${lost.line}`)
      continue
    }
    const { file, offset, batch, durableBatch, kind } = item
    const records = formatRecord(item, words, view)
    if (flags.json === true)
      printJson({
        file,
        offset,
        batch,
        durableBatch,
        kind,
        records: records.map(({ json }) => json),
      })
    else
      for (const { line, commands } of records)
        print([`${file} ${offset} batch ${batch} ${line}`, ...commands].join('\n'))
  }
  if (recovered.cut !== null) {
    const { file, offset, bytes, reason } = recovered.cut
    note(`a torn tail, as a crash leaves it: ${file} at byte ${offset}, ${bytes} bytes: ${reason}`)
  }
  for (const line of damageLines(recovered, words)) note(line)
  if (refusal !== null) throw new CliError(EXIT.dataRefused, refusal.message)
  return EXIT.ok
}

export async function verify(dir: string, flags: WalFlags): Promise<number> {
  const folder = walFolder(dir)
  const inspected = await inspect(folder)
  const { recovered, identity, refusal } = inspected
  const records = recovered.items.flatMap((item) => (item.kind === 'lost' ? [] : [item]))
  const words = detectFormatter(recovered.items)
  for (const record of records) formatRecord(record, words)
  const { damage } = recovered
  const snapshots = await verifySnapshots(folder, inspected)
  const isIntact = damage === null && snapshots?.damage.some((one) => one.isNeeded) !== true
  const summary = {
    dir: folder,
    node: identity?.nodeId ?? null,
    clusterId: identity?.clusterId ?? null,
    protocol: words.protocol,
    segments: recovered.segments.length,
    records: records.length,
    lastBatch: recovered.lastBatch,
    lastIndex: recovered.segments.at(-1)?.lastIndex ?? 0,
    tornBytes: recovered.cut?.bytes ?? 0,
    damage: (damage?.stretches ?? []).map(({ file, offset, outcome, error }) => ({
      file,
      offset,
      outcome,
      problem: error.refusal.problem,
      entries: error.refusal.entries,
    })),
    ...(snapshots === null ? {} : { snapshots }),
  }
  const lines = [...damageLines(recovered, words), ...snapshotLines(snapshots)]
  if (flags.json === true) printJson(summary)
  else {
    const torn =
      recovered.cut === null ? '' : `, a torn tail of ${recovered.cut.bytes} bytes (harmless)`
    const what = `${summary.segments} segments, ${summary.records} records, last index ${summary.lastIndex}`
    if (isIntact) print(`OK: ${what}${torn}`)
    else print(`DAMAGED: ${what} intact${torn}`)
    for (const line of lines) print(line)
  }
  if (refusal !== null) throw new CliError(EXIT.dataRefused, refusal.message)
  return isIntact ? EXIT.ok : EXIT.dataRefused
}

function snapshotLines(snapshots: VerifiedSnapshots | null): string[] {
  if (snapshots === null) return []
  const { index, files, bytes, damage } = snapshots
  const lines = damage.map(
    ({ file, problem, isNeeded }) =>
      `damaged: ${file} ${problem}; ${isNeeded ? 'the newest' : 'harmless, only an older'} snapshot needs it`,
  )
  if (damage.some((one) => one.isNeeded))
    lines.push(
      'A running node writes it again. A start uses an older snapshot or the peers; without them, see `quorate snapshot salvage`.',
    )
  const intact = `${files - damage.length} of ${files} files intact, ${bytesText(bytes)}`
  return [`snapshots: ${intact}, the newest at index ${index}`, ...lines]
}

const OUTCOMES = {
  harmless: 'nothing is missing',
  hopeless: 'cannot be repaired: no later record shows what was lost',
} as const

function damageLines(recovered: InspectedWal['recovered'], words: RecordFormatter): string[] {
  const outcomes = { ...OUTCOMES, lost: words.healing }
  return (recovered.damage?.stretches ?? []).map(({ file, offset, outcome, error }) => {
    const { problem, entries } = error.refusal
    const which =
      entries === null ? '' : `, entries after ${entries.after} to ${entries.through ?? '?'}`
    return `damaged: ${file} at byte ${offset}: ${problem}${which}; ${outcomes[outcome]}`
  })
}
