/** Property-based tests draw the same cases in each run, unless `.ci/long` gives them a new seed. */
import fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env.FIRST_SEED || 1) })
