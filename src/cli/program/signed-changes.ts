/** The subcommands of `member` that work on PBFT's change files. */
import { type Command, Option } from 'commander'
import { clientOptions, env, nodesOptions, number, submitterOptions } from './options.js'

const proposing = () => import('../commands/member-propose.js')
const signing = () => import('../commands/member-sign.js')

const CHANGE_FILE = 'change file written by quorate member propose, add, remove or replace'

function ownClusterFile(): Option {
  return env(new Option('--cluster-file <file>', 'trusted cluster file, used to name client keys'))
}

export function addSignedChanges(member: Command): void {
  const sub = (name: string, description: string) =>
    member.command(name).description(`PBFT: ${description}`)
  nodesOptions(sub('propose', 'write a change of users and roles for the replicas to sign'))
    .argument('<file>', 'the change file, which must not exist')
    .argument('[commands...]', "each in quotes, such as 'user add app' or 'upgrade finish'")
    .option('--replace-users', 'first delete all users and roles, and enable authentication')
    .option(
      '--number <n>',
      'number of the change (default: ask the replicas)',
      number('--number', 1, Number.MAX_SAFE_INTEGER),
    )
    .action(async (file, commands, options) => (await proposing()).propose(file, commands, options))
  sub('show', 'print a change and its fingerprint; works offline')
    .argument('<file>', CHANGE_FILE)
    .addOption(ownClusterFile())
    .action(async (file, options) => (await signing()).show(file, options))
  sub('sign', 'sign a change; works offline')
    .argument('<file>', CHANGE_FILE)
    .option('--signing-key <file>', 'private key of a replica')
    .option('--fingerprint <hex>', 'sign only the change for which member show printed this')
    .addOption(ownClusterFile())
    .action(async (file, options) => (await signing()).sign(file, options))
  submitterOptions(clientOptions(sub('submit', 'apply a proposed change that a quorum has signed')))
    .argument('<file>', 'change file written by quorate member propose')
    .action(async (file, options) => (await proposing()).submit(file, options))
  sub('verify', 'verify the signatures in a newer cluster file, and list unsigned differences')
    .argument('<file>', 'cluster file to verify')
    .option('--cluster-file <file>', 'trusted cluster file')
    .action(async (file, options) =>
      (await import('../commands/member-verify.js')).verify(file, options),
    )
}
