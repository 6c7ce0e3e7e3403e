import { spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { report } from '../../../src/cli/errors.js'
import { normalizeArguments } from '../../../src/cli/parse/arguments.js'
import { buildProgram } from '../../../src/cli/program/program.js'

export const MAIN = resolve(import.meta.dirname, '../../../bin/quorate.js')

export interface Ran {
  /** Null if the process was killed. */
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs the command line in this process: quick, for commands that read no input. Only one may run at a time. */
export async function runHere(args: readonly string[]): Promise<Ran> {
  const written = { stdout: '', stderr: '' }
  const streams = ['stdout', 'stderr'] as const
  const writes = streams.map((name) => process[name].write)
  for (const name of streams)
    process[name].write = (chunk: string | Uint8Array) => {
      written[name] += typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString()
      return true
    }
  let code = 0
  try {
    const program = buildProgram((exitCode) => {
      code = exitCode
    }, args)
    await program.parseAsync(normalizeArguments(program, [...args]), { from: 'user' })
  } catch (error) {
    code = report(error)
  } finally {
    for (const [i, name] of streams.entries())
      process[name].write = writes[i] as typeof process.stdout.write
  }
  return { code, ...written }
}

/** Runs the built command line in a process of its own, with an empty environment. */
export function run(
  args: readonly string[],
  options: { readonly input?: string; readonly env?: Record<string, string> } = {},
): Promise<Ran> {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_'))
  return new Promise((done) => {
    const child = spawn(process.execPath, [MAIN, ...args], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...Object.fromEntries(inherited), ...options.env },
    })
    let stdout = ''
    let stderr = ''
    // A character may be split between two chunks.
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      stdout += chunk
    })
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      stderr += chunk
    })
    const limit = setTimeout(() => child.kill('SIGKILL'), 50_000)
    child.on('close', (code) => {
      clearTimeout(limit)
      done({ code, stdout, stderr })
    })
    child.stdin.on('error', () => {})
    child.stdin.end(options.input ?? '')
  })
}
