// CPU of other processes, as Linux counts it.
import { existsSync, readdirSync, readFileSync } from 'node:fs'

/** Linux counts in 1/100 s for its users, whatever it does inside. */
const US_A_TICK = 10_000

/** µs of user and system time, all threads. */
export function cpuOf(pids) {
  let ticks = 0
  for (const pid of pids) {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ')
    ticks += Number(fields[11]) + Number(fields[12])
  }
  return ticks * US_A_TICK
}

/** µs of user and system time of the main thread, whose id is that of the process. */
export function mainThreadCpuOf(pid) {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1_000
}

/**
 * Returns a function that gives the µs of CPU that these processes and their descendants have used since. It is exact
 * also for short times, but misses a thread that has ended meanwhile.
 */
export function treeCpuMeter(pids) {
  const before = new Map(pids.flatMap(threadsOf))
  return () =>
    pids.flatMap(threadsOf).reduce((sum, [id, ns]) => sum + ns - (before.get(id) ?? 0), 0) / 1_000
}

/** The id and the ns of CPU of each thread of a process and its descendants. */
function threadsOf(pid) {
  const folder = `/proc/${pid}/task`
  return unlessEnded(folder, () =>
    readdirSync(folder).flatMap((id) =>
      unlessEnded(`${folder}/${id}`, () => {
        const words = (file) => readFileSync(`${folder}/${id}/${file}`, 'utf8').match(/\d+/g) ?? []
        return [[id, Number(words('schedstat')[0])], ...words('children').flatMap(threadsOf)]
      }),
    ),
  )
}

function unlessEnded(folder, read) {
  try {
    return read()
  } catch (error) {
    if (existsSync(folder)) throw error
    return []
  }
}
