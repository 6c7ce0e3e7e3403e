/** The flags of the `gateway` command. */
import { type Command, Option } from 'commander'
import { duration, env } from './options.js'

export function addGateway(program: Command): void {
  const option = (flags: string, description: string) => env(new Option(flags, description))
  const time = (flags: string, description: string, ms: number, shown: string) =>
    option(flags, description)
      .default(ms, shown)
      .argParser(duration(flags.split(' ')[0] ?? flags))
  program
    .command('gateway')
    .description("serve etcd's API for a PBFT cluster, as a sidecar")
    .addOption(option('--cluster-file <file>', 'public keys of the replicas to trust'))
    .addOption(option('--signing-key-file <file>', 'private key that signs the requests'))
    .addOption(
      option('--listen <host:port>', 'address to listen on for etcd clients').default(
        '127.0.0.1:2379',
      ),
    )
    .addOption(
      option(
        '--endpoints <list>',
        'host:port of all replicas, comma-separated (default: those in the cluster file)',
      ),
    )
    .addOption(time('--command-timeout <duration>', 'request timeout', 5_000, '5s'))
    .addOption(
      time('--dial-timeout <duration>', 'timeout for connecting to a replica', 2_000, '2s'),
    )
    .addOption(time('--watch-interval <duration>', 'polling interval for watches', 100, '100ms'))
    .addOption(
      option(
        '--host-whitelist <list>',
        'host names accepted in HTTP/1.1 requests, comma-separated; *: any',
      ),
    )
    .addOption(
      option(
        '--cors <list>',
        'origins of web pages that may send requests, comma-separated; *: any',
      ),
    )
    .addOption(option('--cert-file <file>', 'server certificate; enables TLS for clients'))
    .addOption(option('--key-file <file>', 'private key for --cert-file'))
    .addOption(
      option('--trusted-ca-file <file>', 'require client certificates signed by these authorities'),
    )
    .addOption(option('--client-crl-file <file>', 'list of revoked client certificates (CRL)'))
    .addOption(option('--cacert <file>', 'TLS to the replicas: certificate authorities to trust'))
    .addOption(
      option('--crl-file <file>', 'TLS to the replicas: list of revoked certificates (CRL)'),
    )
    .addOption(option('--client-cert-file <file>', 'TLS to the replicas: client certificate'))
    .addOption(
      option('--client-key-file <file>', 'TLS to the replicas: private key for --client-cert-file'),
    )
    .addOption(option('--insecure', 'accept remote clients without client certificates'))
    .action(async (options) => {
      const { gateway } = await import('../commands/gateway.js')
      await gateway(options)
    })
}
