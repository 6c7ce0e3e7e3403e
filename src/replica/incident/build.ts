/**
 * Identifies the code of the cores. Only the same code is sure to repeat a recorded step.
 * `npm run build` replaces this value by a hash of src/consensus (scripts/core-build.mjs).
 */
export const BUILD: string = 'development'
