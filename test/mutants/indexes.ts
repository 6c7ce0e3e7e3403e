/** Bugs in the indexes of `quorate/tables`. */
import type { Bugs } from './support/mutant.js'

const ofUse = (title: string) => ({ file: 'tables/indexes.test.ts', title })
const ofChanges = (title: string) => ({ file: 'tables/index-changes.test.ts', title })
const mode = 'raft-tables'

export const BUGS: Bugs = {
  'index-list-not-compared': {
    file: 'tables/commit/group.ts',
    find: '[...this.#conditions.values(), ...catalog]',
    replace: '[...this.#conditions.values(), ...catalog.slice(1)]',
    why: 'An instance that has not heard of a new index writes rows without their entries.',
    caughtBy: { mode, test: ofChanges('has not heard of it') },
  },
  'index-kept-only-by-its-layout': {
    file: 'tables/engine/indexing.ts',
    find: "isOfThem(index) && index.state !== 'dropping'",
    replace: "isOfThem(index) && index.state !== 'dropping' && this.declared.length > 0",
    why: 'An instance of an earlier deploy writes rows without their entries.',
    caughtBy: { mode, test: ofChanges('beside the writes of a layout') },
  },
  'index-filled-from-an-old-row': {
    file: 'tables/indexes/filling.ts',
    find: "compare.modRevision(store.keyOf(path), '=', revision)",
    replace: "compare.modRevision(store.keyOf(path), '>', -revision)",
    why: 'Filling puts the entry of a row that has been changed or deleted since it was read.',
    caughtBy: { mode, rare: true, test: ofChanges('beside the writes of a layout') },
  },
  'index-skipped-by-filling-and-writer': {
    file: 'tables/engine/indexing.ts',
    find: 'new Map([...changes, ...unchanged])',
    replace: 'changes',
    why: 'Filling skips a row whose other fields change meanwhile, and its writer puts no entry either.',
    caughtBy: { mode, rare: true, test: ofChanges('beside the writes of a layout') },
  },
  'index-keeps-expired-rows': {
    file: 'tables/engine/expiry.ts',
    find: '[timer, path, ...entries].map(',
    replace: '[timer, path].map(',
    why: 'A row expires and leaves its entries.',
    caughtBy: { mode, test: ofUse('its entries go with it') },
  },
  'index-expiry-trusts-its-read': {
    file: 'tables/engine/expiry.ts',
    find: 'nestedTxn({ compare: [isUnchanged], success: all })',
    replace: 'nestedTxn({ compare: [isUnchanged].slice(1), success: all })',
    why: 'A row gets other entries while it expires, and those stay.',
    caughtBy: { test: ofUse('if a slower clock changes it') },
  },
  'index-duplicate-not-compared': {
    file: 'tables/engine/indexing.ts',
    find: 'indexedValuesOf(index, entry)), { limit })',
    replace: 'indexedValuesOf(index, entry)), { limit, isCompared: false })',
    why: 'Two instances both find a value free, and both take it.',
    caughtBy: { mode, rare: true, test: ofUse('takes a value first') },
  },
  'index-unique-before-it-is-filled': {
    file: 'tables/engine/indexing.ts',
    find: ".includes('')) await this.requireReady(index)",
    replace: ".includes('-')) await this.requireReady(index)",
    why: 'A write is checked against an index that lacks most rows, so a duplicate passes.',
    caughtBy: { mode, rare: true, test: ofChanges('wait within their time') },
  },
  'index-answers-while-it-is-filled': {
    file: 'tables/engine/indexing.ts',
    find: "stored?.state !== 'ready'",
    replace: 'stored === undefined',
    why: 'A query gets the rows that the index has so far.',
    caughtBy: { mode, test: ofChanges('wait within their time') },
  },
  'index-mended-without-a-sweep': {
    file: 'tables/indexes/filling.ts',
    find: 'for (const entry of stale) run.set(entry, undefined)',
    replace: '',
    why: 'The entries of the values that another tool has replaced stay.',
    caughtBy: { test: ofChanges('finds and repairs') },
  },
  'index-filled-from-the-reserve': {
    file: 'tables/indexes/filling.ts',
    find: 'run.needsSpace = true',
    replace: '',
    why: 'A new index takes the space that deletions need in a full store.',
    caughtBy: { test: ofChanges('fills no index from its reserve') },
  },
  'index-fill-passes-a-row': {
    file: 'tables/indexes/filling.ts',
    find: 'return { from: path }',
    replace: 'return { from: successorOf(path) }',
    why: 'A new index lacks one row for each commit that was full.',
    caughtBy: { test: { file: 'tables/batches.test.ts', title: 'did not fit into a commit' } },
  },
  'unique-checks-one-entry': {
    file: 'tables/engine/indexing.ts',
    find: 'const limit = changes.size - added.length + 2',
    replace: 'const limit = 1',
    why: 'A write that removes one of several old duplicates can add a new one.',
    caughtBy: { test: ofUse('one of several old duplicates') },
  },
}
