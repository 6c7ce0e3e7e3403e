import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd',
  file: 'machine/watch/hub.ts',
  find: `  restored(): void {
`,
  replace: `  restored(): void {
    this.#skipToCurrent()
`,
  why: 'Watchers do not receive the changes that a restored snapshot contains (etcd 15271).',
  seed: 18,
  caughtBy: 'watch-reliable',
  needsFaults: false,
}
