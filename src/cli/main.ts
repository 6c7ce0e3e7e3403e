/** The command line. Loads nothing large before the command is known, so that `--help` is quick. */
import { complain, report } from './errors.js'
import { normalizeArguments } from './parse/arguments.js'
import { buildProgram } from './program/program.js'
import { exitOnSignals, outliveTerminal } from './signals.js'
import { ignoreEmptyVariables, takeEtcdctlVariables } from './variables.js'

const SERVERS: ReadonlySet<unknown> = new Set(['serve', 'gateway'])

if (SERVERS.has(process.argv[2])) outliveTerminal()
exitOnSignals()
let exitCode = 0
// Exit normally if stdout's reader has left, as in `quorate get ... | head` or with a closed
// terminal. Report other write errors, such as a full disk.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  const isLeft = error.code === 'EPIPE' || (error.code === 'EIO' && process.stdout.isTTY)
  process.exit(isLeft ? exitCode : report(error))
})

ignoreEmptyVariables()
if (!SERVERS.has(process.argv[2])) for (const one of takeEtcdctlVariables()) complain(one)
run().then(() => {
  // Exit once stdout is flushed, so that open sockets and timers do not keep the process alive. If
  // the flush fails, stdout's error listener exits instead.
  process.stdout.write('', (error) => {
    if (!error) process.exit(exitCode)
  })
})

async function run(): Promise<void> {
  try {
    const args = process.argv.slice(2)
    const program = buildProgram((code) => {
      exitCode = code
    }, args)
    await program.parseAsync(normalizeArguments(program, args), { from: 'user' })
  } catch (error) {
    exitCode = report(error)
  }
}
