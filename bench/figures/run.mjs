// Runs one bench so that neither its processes nor its files outlive it, however it ends.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'

/** Returns the rows that the bench has reported. A bench that fails gets a second attempt. */
export async function runBench(command, etcdFolder, minutesMax = 6) {
  try {
    return await attempt(command, etcdFolder, minutesMax)
  } catch (error) {
    console.error(`${error.message}; trying once more`)
    return await attempt(command, etcdFolder, minutesMax)
  }
}

async function attempt(command, etcdFolder, minutesMax) {
  console.log(`node bench/${command}`)
  const rows = await runOnce(command.split(' '), { etcdFolder, minutesMax })
  if (rows.length === 0) throw new Error(`${command} reported nothing`)
  return rows
}

/** Returns the reported rows, if any. `output` is a file descriptor for all that the benchmark prints. */
export async function runOnce(args, { etcdFolder, minutesMax, output = 'inherit' }) {
  const command = args.join(' ')
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  // Postgres may run as another user.
  chmodSync(folder, 0o711)
  const file = join(folder, 'report.jsonl')
  const PATH = etcdFolder + delimiter + process.env.PATH
  const child = spawn(process.execPath, args, {
    cwd: join(import.meta.dirname, '..'),
    env: { ...process.env, PATH, TMPDIR: folder, BENCH_REPORT: file },
    stdio: ['ignore', output, output],
    // In a process group of its own, with the nodes that it starts.
    detached: true,
    timeout: minutesMax * 60_000,
    killSignal: 'SIGKILL',
  })
  const cleanUp = () => {
    killGroup(child.pid)
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  process.once('exit', cleanUp)
  try {
    const [code, signal] = await once(child, 'exit')
    if (child.killed) throw new Error(`${command} took more than ${minutesMax} minutes`)
    if (code !== 0) throw new Error(`${command} ended with ${signal ?? `exit code ${code}`}`)
    if (!existsSync(file)) return []
    const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
    return lines.map((line) => JSON.parse(line))
  } finally {
    process.off('exit', cleanUp)
    cleanUp()
  }
}

function killGroup(pid) {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if (error.code !== 'ESRCH') throw error
  }
}
