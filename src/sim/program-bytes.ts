import { type CopyBytes, createByteCopier } from '../base/program-bytes.js'

/**
 * Copies bytes for application code, as a real node does. The simulator cannot import Buffer
 * because it also runs in browsers. Built-in machines never get these copies, so their runs are the
 * same on every platform.
 */
export const copyForApplication: CopyBytes = createByteCopier(Reflect.get(globalThis, 'Buffer'))
