/** etcd's command line. `bin/etcd` runs it. */

import { VERSION } from '../base/version.js'
import { ETCD_VERSION } from '../server/etcd/version.js'
import { report, usageError } from './errors.js'
import { normalizeArguments } from './parse/arguments.js'
import { buildProgram } from './program/program.js'
import { exitOnSignals, outliveTerminal } from './signals.js'
import { ignoreEmptyVariables } from './variables.js'

/** The proxy subcommands of etcd's binary. Quorate lacks them, as etcd's own work with it. */
const PROXIES = ['gateway', 'grpc-proxy']

ignoreEmptyVariables()
const args = process.argv.slice(2).map((arg) => arg.replace(/^-(?=[a-z][a-z0-9-]+(?:=|$))/, '--'))

if (args.includes('--version')) {
  const lines = [
    `etcd Version: ${ETCD_VERSION}`,
    `Git SHA: Quorate ${VERSION}`,
    `Go Version: none, node ${process.version}`,
    `Go OS/Arch: ${process.platform}/${process.arch}`,
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
} else {
  outliveTerminal()
  exitOnSignals()
  serve().then(
    () => process.exit(0),
    (error: unknown) => process.exit(report(error)),
  )
}

async function serve(): Promise<void> {
  const [first = ''] = args
  if (PROXIES.includes(first))
    throw usageError(`'${first}' is not part of Quorate: use etcd's own, which is compatible`)
  // Pass --insecure to listen on any address, as etcd does. A warning says who can connect.
  const words = ['serve', '--insecure', '--etcd-defaults', ...args]
  const program = buildProgram(() => {}, words)
  await program.parseAsync(normalizeArguments(program, words), { from: 'user' })
}
