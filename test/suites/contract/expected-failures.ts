/**
 * Known bugs that seeded cases find. A pattern matches `TITLE: VIOLATION`. A case that has only such
 * violations is reported as skipped. Delete a row with the fix of its bug.
 */
export const EXPECTED_FAILURES: readonly { readonly bug: string; readonly pattern: RegExp }[] = [
  {
    bug: 'After a restore, a watch silently skips changes, and so do locks and elections.',
    pattern: /^procedures.*, a restore: the (watch|lock waiter|election \w+) missed a change/,
  },
  {
    bug: 'A listener on the signal of a released lock or leadership is never freed.',
    pattern: /^release.*: (a lock|a leadership|an election run) keeps its listener/,
  },
  {
    bug: 'Over PBFT, each waiting list counts as 1 MiB, so an idle cluster rejects small lists.',
    pattern: /^fleets.*, pbft: \d+ callers: .*too many requests/,
  },
  {
    bug: 'A deletion with a large response makes the writes of other callers fail.',
    pattern: /^fleets.*: a (write|deletion) failed: .*request timed out/,
  },
  {
    bug: "After a deletion with a large response, other writes of the client's session stall.",
    pattern: /^fleets, (Client|gateway|remote tables, pbft).*: no call has completed/,
  },
]
