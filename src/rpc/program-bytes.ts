import { type CopyBytes, programBytesOf } from '../base/program-bytes.js'

/** Copies bytes for a program in this process: a Buffer whose `slice` copies. */
export const programBytes: CopyBytes = programBytesOf(Buffer)
