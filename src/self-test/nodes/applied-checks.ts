/** The checks of whole nodes that apply only if a certain situation occurs in a run. */
import type { NodeMark } from './marks.js'
import type { Plan } from './plan.js'

/** Returns each conditional check of this run, and whether the situation that it needs occurred. */
export function appliedChecks(
  { protocol, load, tokens, hasSecret, changesMembers }: Plan,
  marks: ReadonlyMap<string, number>,
): { readonly [check: string]: boolean } {
  const saw = (...some: NodeMark[]): boolean => some.some((mark) => marks.has(mark))
  if (load === 'bulk') return { 'keeps-writing': saw('slowed-down') }
  if (load === 'overload') return { throughput: saw('load-shed'), admits: saw('burst-queued') }
  if (load === 'cpu-overload') return { throughput: saw('load-shed') }
  if (load === 'costly-reads')
    return {
      read: saw('read-across-compaction'),
      recovers: saw('read-dropped'),
      'exactly-once': saw('write-resent'),
    }
  if (load === 'starvation')
    return {
      outage: saw('requests-delayed'),
      'keeps-primary': saw('backlog-sent'),
      retransmissions: saw('position-falsified'),
    }
  if (load === 'tables')
    return {
      'finished-once': saw('claim-lost'),
      'stays-expired': saw('row-expired'),
      'index-equals-table': saw('index-queried'),
      'no-duplicate': saw('duplicate-refused'),
      'cron-once': saw('cron-repeated'),
      'cron-on-time': saw('cron-at-summer-time'),
    }
  if (load === 'progress')
    return {
      drains: saw('scene-backlog'),
      'job-runs-once': saw('write-starved', 'scene-burst'),
      'job-survives': saw('scene-poison', 'scene-deploys'),
    }
  if (load === 'reads')
    return { 'strictly-serializable': saw('read-at-follower', 'read-at-learner') }
  if (load === 'archive')
    return { 'real-state': saw('restored-time', 'restored-revision'), kept: saw('archive-pruned') }
  if (load === 'writers')
    return {
      'stays-archived': saw('behind-reported', 'undone'),
      'way-on': saw('fork-ended', 'undo-refused'),
      'few-requests': saw('requests-counted'),
    }
  if (load === 'restores') return { 'one-state': saw('restored', 'forced') }
  if (load === 'quota' || load === 'votes') return { 'no-space': saw('no-space') }
  if (load === 'adversary') return { rights: saw('mutated-Forward', 'mutated-PrePrepare') }
  if (load === 'shared-watches') return { watch: saw('slow-watch-recreated', 'watch-compacted') }
  if (load === 'emptied') return { 'space-back': saw('store-emptied', 'disk-emptied') }
  if (load === 'journal')
    return {
      'one-version': saw('version-raised'),
      'same-past': saw('past-replayed'),
      checked: saw('command-refused'),
      'own-machine': saw('other-code-refused'),
    }
  if (load === 'sparse')
    return {
      'original-stays': saw('copy-found', 'clone-stopped'),
      'copy-unheard': saw('copy-found', 'clone-stopped'),
      waits: saw('moved-by-command', 'copies-served'),
      'new-cluster': saw('copies-served'),
    }
  if (load === 'light')
    return {
      'one-cluster': saw('majority-lost'),
      'one-directory': saw('member-replaced'),
      'connected-stays': saw('double-waited'),
      'stays-out': saw('unwanted-waited'),
      'nothing-deleted': saw('moved-aside'),
    }
  const hasUsers = tokens !== null
  return {
    ready: saw('ready-compared'),
    lease: saw('lease-expired', 'lease-lost'),
    'one-holder': saw('lock-held', 'elected'),
    ...(hasUsers && {
      rights: saw('right-denied'),
      'own-session': saw('session-denied'),
      'token-ends': saw('token-ended'),
    }),
    ...((hasUsers || hasSecret) && { 'member-proof': saw('stranger-denied') }),
    ...(changesMembers && {
      ...(protocol === 'raft'
        ? { 'join-token': saw('token-needed') }
        : { 'proven-change': saw('unordered-shown-to-client') }),
      refused: saw('wiped-refused', 'copy-refused', 'lost-end-refused'),
    }),
  }
}
