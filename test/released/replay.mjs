// Replays a recorded log (logs.mjs) with the state machine of any build.
import { createHash } from 'node:crypto'
import { Journal } from './journal.mjs'

const bytesOf = (hex) => new Uint8Array(Buffer.from(hex, 'hex'))
export const hexOf = (bytes) => Buffer.from(bytes).toString('hex')

/** Copies each chunk, because a machine reuses its memory for the next one. */
export const joined = (chunks) => Buffer.concat(Array.from(chunks, (chunk) => Buffer.from(chunk)))

/** Returns everything on which members must agree after each entry. `code` has the build's exports. */
export function replay(code, log) {
  const newMachine = () =>
    new code.SessionMachine(
      log.isCustom ? code.isolateMachine(new Journal(), Buffer.from) : new code.KvMachine(),
      log.limits,
    )
  const machine = newMachine()
  // Stands for a PBFT replica that finishes each ordered read later.
  machine.executeRead = () => code.NO_ANSWER
  if (log.snapshot !== undefined) machine.restore([bytesOf(log.snapshot)])
  return log.entries.map((entry) => {
    const results = machine.applyEntry({ ...entry, requests: entry.requests.map(requestOf) })
    const snapshot = joined(machine.snapshot())
    // A checkpoint changes which pages the next one writes, so take it from a copy.
    const copy = newMachine()
    copy.restore([snapshot])
    return {
      index: entry.index,
      results: results.map(hexOf),
      hash: machine.fullHash(),
      snapshotDigest: createHash('sha256').update(snapshot).digest('hex'),
      writesCheckpoints: copy.checkpoint(new Set()) !== null,
      nextChangeNumber: machine.nextChangeNumber ?? null,
    }
  })
}

function requestOf({ command, auth, ...rest }) {
  return { ...rest, command: bytesOf(command), ...(auth !== undefined && { auth: bytesOf(auth) }) }
}
