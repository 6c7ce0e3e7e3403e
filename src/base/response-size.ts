/** A larger response must reserve memory before it is built (docs/internals/overload.md). */
export const SMALL_RESPONSE_BYTES_MAX: number = 64 * 1024
