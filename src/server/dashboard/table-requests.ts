/** The requests of the tab "Tables", for a node and for `quorate tables dashboard`. */
import type { CallContext } from '../../rpc/types.js'
import type { HttpPath } from '../methods.js'
import type { PageRequest } from './requests.js'

/** The body limit for saving a row. A row has up to 1 MiB, and its JSON is escaped once more. */
export const ROW_BYTES_MAX: number = 3 * 1024 * 1024

const REQUESTS = {
  '/dashboard/tables': { isWrite: false },
  '/dashboard/rows': { isWrite: false },
  '/dashboard/row': { isWrite: false },
  '/dashboard/jobs': { isWrite: false },
  '/dashboard/save-row': { isWrite: true, bytesMax: ROW_BYTES_MAX },
  '/dashboard/retry-jobs': { isWrite: true },
  '/dashboard/cancel-jobs': { isWrite: true },
} as const satisfies Partial<Record<HttpPath, Omit<PageRequest, 'answer'>>>

export type TablePath = keyof typeof REQUESTS

type Answer = (
  path: TablePath,
  fields: Readonly<Record<string, unknown>>,
  context: CallContext,
) => Promise<unknown>

export function tableRequests(answer: Answer): [HttpPath, PageRequest][] {
  return (Object.keys(REQUESTS) as TablePath[]).map((path) => [
    path,
    { ...REQUESTS[path], answer: (fields, context) => answer(path, fields, context) },
  ])
}
