/**
 * Keeps a custom state machine from sharing memory with its node. The machine gets copies that all
 * have the same class, so it can neither change an entry nor tell whether bytes came from the
 * network or the log.
 */
import type { CopyBytes } from '../base/program-bytes.js'
import { identityOf } from './identity.js'
import { type ApplyContext, demandBytes, pagesOf, type StateMachine } from './state-machine.js'

/** Whether `isolateMachine` has wrapped this machine, i.e. an application wrote it. */
export function isCustom(machine: StateMachine): boolean {
  return 'isIsolated' in machine
}

/** Wraps a custom machine. The key-value store is not wrapped: it copies what it keeps. */
export function isolateMachine(machine: StateMachine, copy: CopyBytes): StateMachine {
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
    // The result needs no copy here, because the session table copies it immediately.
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
 * Copies bytes that the machine returned, because they may be its live state. Otherwise:
 * 1. After entry 10, `snapshot` yields the array that holds the machine's counter.
 * 2. The file is opened, and meanwhile entry 11 changes the array.
 * 3. The snapshot at index 10 includes entry 11, which is applied again after a restart.
 */
function taken(bytes: Uint8Array, by: string): Uint8Array {
  return new Uint8Array(demandBytes(bytes, by))
}

function* mapped(chunks: Iterable<Uint8Array>, copy: CopyBytes): Iterable<Uint8Array> {
  for (const chunk of chunks) yield copy(chunk)
}
