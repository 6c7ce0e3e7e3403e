/**
 * Identifies the build of the consensus code, since only identical code is sure to replay a step.
 * `npm run build` replaces this value by a hash of src/consensus (scripts/core-build.mjs).
 */
export const BUILD: string = 'development'
