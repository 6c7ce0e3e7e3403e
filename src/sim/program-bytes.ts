import { type CopyBytes, programBytesOf } from '../base/program-bytes.js'

/**
 * Copies bytes for a user's code, as a real node does. The simulator cannot import Buffer, since it
 * also runs in a browser. Its own machines never get these copies, so their runs depend on no host.
 */
export const programBytes: CopyBytes = programBytesOf(Reflect.get(globalThis, 'Buffer'))
