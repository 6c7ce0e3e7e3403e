/** Reads a password without showing it. */
import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { usageError } from './errors.js'

/** Prompts for a password. Without a terminal, throws CliError with the advice `instead`. */
export async function askPassword(prompt: string, instead: string): Promise<string> {
  if (!process.stdin.isTTY) throw usageError(`a password is needed: ${instead}`)
  process.stderr.write(prompt)
  // Discard readline's output, which would echo the password.
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() })
  const lines = createInterface({ input: process.stdin, output: nowhere, terminal: true })
  try {
    return await lines.question('')
  } finally {
    lines.close()
    process.stderr.write('\n')
  }
}
