// From the rows that a bench has reported to the cells of a table.
import { duration, number } from './markdown.mjs'

export const microseconds = (us) => duration(us / 1_000)
export const megabytes = (bytes) => `${number(bytes / 1e6)} MB`

/** Returns the first row with these fields. */
export function rowOf(rows, fields) {
  const row = rows.find((one) => Object.keys(fields).every((key) => one[key] === fields[key]))
  if (row === undefined) throw new Error(`no bench has reported ${JSON.stringify(fields)}`)
  return row
}

export function pairOf(rows, fields = {}, names = ['etcd', 'quorate']) {
  return names.map((name) => rowOf(rows, { ...fields, name }))
}

/** Three cells: the figure of each side, and the ratio of the second to the first. */
export function beside([first, second], key, format) {
  // Linux counts CPU in steps of 10 ms, so a short measurement may give zero.
  const ratio = first[key] === 0 ? '' : number(second[key] / first[key])
  return [format(first[key]), format(second[key]), ratio]
}
