/** The formats of etcdctl's `-w`. This file is separate so that parsing flags loads little code. */
export const WRITE_OUTS = ['simple', 'json', 'fields', 'table'] as const
export type WriteOut = (typeof WRITE_OUTS)[number]
