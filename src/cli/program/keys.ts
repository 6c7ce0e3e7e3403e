/** Commands that create keys and certificates. */
import { type Command, Option } from 'commander'
import { number } from './options.js'

export function addKeys(program: Command): void {
  program
    .command('keygen')
    .description('create a PBFT key pair and print the public key')
    .argument('<file>', 'output file for the private key; must not exist')
    .option('--public', 'print the public key of an existing file')
    .option('--json', 'print JSON')
    .action(async (file, options) => (await import('../commands/keygen.js')).keygen(file, options))
  addClusterFile(program)
  addPki(program)
}

function addClusterFile(program: Command): void {
  const load = () => import('../commands/cluster-file.js')
  const clients = ['--clients <files>', 'public keys of clients, comma-separated: app.pub'] as const
  const group = program
    .command('cluster-file')
    .description('create, edit and inspect a PBFT cluster file')
  group
    .command('create')
    .description('create a cluster file from NAME.pub files, which contain the output of keygen')
    .argument('<file>', 'the cluster file, which must not exist')
    .requiredOption(
      '--replicas <files>',
      'public keys with client endpoints, comma-separated: n1.pub=10.0.0.1:2379',
    )
    .option('--root <file>', 'public key of the root user; enables authentication at bootstrap')
    .option('--enable-auth', 'enable authentication at bootstrap, even without a root user')
    .option(...clients)
    .option('--json', 'print JSON')
    .action(async (file, options) => (await load()).create(file, options))
  group
    .command('add')
    .description('add clients; a running replica reads them from its file')
    .argument('<file>', 'the cluster file')
    .requiredOption(...clients)
    .option('--json', 'print JSON')
    .action(async (file, options) => (await load()).add(file, options))
  group
    .command('show')
    .description("print a cluster file's keys, and a fingerprint for comparing copies")
    .argument('<file>', 'the cluster file')
    .option('--json', 'print JSON')
    .action(async (file, options) => (await load()).show(file, options))
}

function days(): Option {
  const option = new Option('--days <n>', 'days until the certificates expire (default: 365)')
  return option.argParser(number('--days', 1, 3_650))
}

function addPki(program: Command): void {
  const pki = program
    .command('pki')
    .description('create certificates and keys for a cluster')
    // Not `requiredOption`, which would also apply to `renew`.
    .option('--nodes <names>', 'members, comma-separated, with their hosts: n1=10.0.0.1')
    .option('--clients <names>', 'clients, comma-separated')
    .option('--dir <dir>', 'output directory; existing files are never overwritten')
    .addOption(
      new Option(
        '--protocol <name>',
        'protocol of the cluster (default: pbft with 4 nodes or more)',
      ).choices(['raft', 'pbft']),
    )
    .option(
      '--root <name>',
      'PBFT: client to use as the root user; enables authentication at bootstrap',
    )
    .option('--enable-auth', 'PBFT: enable authentication at bootstrap, even without a root user')
    .option('--allow-anonymous-clients', 'PBFT: accept requests signed with any client key')
    .option(
      '--token <token>',
      'value of --initial-cluster-token (default: quorate-cluster, with PBFT a random one)',
    )
    .addOption(days())
    .option('--json', 'print JSON')
    .enablePositionalOptions()
    .action(async (options) => (await import('../commands/pki.js')).pki(options))
  pki
    .command('add')
    .description('create certificates and keys for additional members and clients')
    .requiredOption('--dir <dir>', 'directory with ca.crt and ca.key')
    .option('--nodes <names>', 'members, comma-separated, with their hosts: n4=10.0.0.4')
    .option('--clients <names>', 'clients, comma-separated')
    .addOption(days())
    .option('--json', 'print JSON')
    .action(async (options) => (await import('../commands/pki-add.js')).addToPki(options))
  pki
    .command('renew')
    .description('renew certificates, by default with the same keys')
    .argument('[names...]', 'certificates to renew; n1=10.0.0.9 also changes the host')
    .requiredOption('--dir <dir>', 'directory with ca.crt, ca.key and the certificates')
    .option('--new-key', 'also replace the TLS keys')
    .addOption(days())
    .option('--json', 'print JSON')
    .action(async (names, options) => {
      await (await import('../commands/pki-renew.js')).renewPki(names, options)
    })
  pki
    .command('revoke')
    .description('add current and replaced certificates to the revocation list ca.crl')
    .argument('<names...>', 'members or clients')
    .requiredOption('--dir <dir>', 'directory with ca.crt, ca.key and the certificates')
    .option('--json', 'print JSON')
    .action(async (names, options) => {
      await (await import('../commands/pki-revoke.js')).revokeInPki(names, options)
    })
}
