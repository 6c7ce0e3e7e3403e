/**
 * Keeps a custom state machine from sharing memory with its node. It gets copies, all of one class,
 * so it cannot tell whether bytes came from the network or the log, and cannot change an entry.
 */
import type { CopyBytes } from '../base/program-bytes.js'
import { identityOf } from './identity.js'
import { type ApplyContext, demandBytes, pagesOf, type StateMachine } from './state-machine.js'

/** Whether `isolated` has wrapped this machine, which means that an application wrote it. */
export function isCustom(machine: StateMachine): boolean {
  return 'isIsolated' in machine
}

/** Wraps a custom machine. The key-value store is not wrapped: it copies what it keeps. */
export function isolated(machine: StateMachine, copy: CopyBytes): StateMachine {
  if (pagesOf(machine) !== null) return machine
  const signed = <T extends Pick<ApplyContext, 'principal'>>(context: T): T =>
    context.principal === undefined ? context : { ...context, principal: copy(context.principal) }
  const wrapper: StateMachine & { readonly isIsolated: true } = {
    isIsolated: true,
    identity: identityOf(machine),
    check(command, context) {
      if (typeof machine.check === 'function') machine.check(copy(command), context)
    },
    advance: (context) => machine.advance?.(context),
    // The session copies the result at once.
    apply: (command, context) => machine.apply(copy(command), signed(context)),
    query: (query, signer = {}) => taken(machine.query(copy(query), signed(signer)), 'query'),
    snapshot: () => mapped(machine.snapshot(), (chunk) => taken(chunk, 'snapshot')),
    restore: (chunks) => machine.restore(mapped(chunks, copy)),
    hash: () => machine.hash(),
    nextDeadline: () => machine.nextDeadline?.() ?? null,
  }
  return wrapper
}

/**
 * Copies what the node uses later, since it may be the machine's state itself:
 * 1. After entry 10, `snapshot` yields the array in which the machine counts.
 * 2. The file is opened, and meanwhile entry 11 changes the array.
 * 3. The file of 10 includes 11, which the log applies again after a restart.
 */
function taken(bytes: Uint8Array, by: string): Uint8Array {
  return new Uint8Array(demandBytes(bytes, by))
}

function* mapped(chunks: Iterable<Uint8Array>, copy: CopyBytes): Iterable<Uint8Array> {
  for (const chunk of chunks) yield copy(chunk)
}
