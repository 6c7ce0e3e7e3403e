/**
 * Checks that a snapshot captures the state at the time of its first chunk. In a simulated cluster
 * a snapshot is usually complete before the next command, so this check forces commands in between.
 */
import { isolateMachine } from '../../machine/isolated.js'
import type { StateMachine } from '../../machine/state-machine.js'
import { check } from '../checkers/violation.js'
import { copyForApplication } from '../program-bytes.js'

const SNAPSHOTS = 4

export interface TimedCommand {
  readonly bytes: Uint8Array
  readonly time: number
}

/** Applies the commands to a new machine, and holds a snapshot open during each quarter of them. */
export function checkSnapshots(
  newMachine: () => StateMachine,
  commands: readonly TimedCommand[],
): void {
  const machine = isolateMachine(newMachine(), copyForApplication)
  const restoredHash = (chunks: readonly Uint8Array[]): string => {
    const restored = isolateMachine(newMachine(), copyForApplication)
    restored.restore(chunks)
    return restored.hash()
  }
  const length = Math.ceil(commands.length / SNAPSHOTS)
  for (let start = 0; start < commands.length; start += length) {
    const hash = machine.hash()
    check(
      restoredHash([...machine.snapshot()]) === hash,
      'state-hash',
      () => `after ${start} commands, snapshot() and restore() do not reproduce the state's hash`,
    )
    const chunks: Uint8Array[] = []
    const applyQuarter = (): void =>
      commands.slice(start, start + length).forEach(({ bytes, time }, at) => {
        const context = { index: start + at + 1, time }
        machine.advance?.(context)
        machine.apply(bytes, context)
      })
    for (const chunk of machine.snapshot()) if (chunks.push(chunk) === 1) applyQuarter()
    if (chunks.length === 0) applyQuarter()
    check(
      restoredHash(chunks) === hash,
      'snapshot-isolation',
      () =>
        'a snapshot includes commands that ran after its first chunk: snapshot() must first copy everything that apply() changes in place',
    )
  }
}
