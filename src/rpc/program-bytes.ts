import { type CopyBytes, createByteCopier } from '../base/program-bytes.js'

/** Copies bytes for the embedding application, into a Buffer whose `slice` also copies. */
export const copyForApplication: CopyBytes = createByteCopier(Buffer)
