/** Flags that several commands share, and parsers for their values. */
import { type Command, Option } from 'commander'
import { usageError } from '../errors.js'
import { WRITE_OUTS } from '../format/etcd/write-out-names.js'
import { parseDuration } from '../parse/duration.js'
import type { ClientFlags } from '../session.js'

export const DEFAULT_ENDPOINTS = '127.0.0.1:2379,127.0.0.1:2389,127.0.0.1:2399'

/** Sets the exit code of a command that ends without an error, but perhaps not with 0. */
export type SetExitCode = (code: number) => void

export const LOCAL_NODES_MAX = 31

export function clientOptions(command: Command): Command {
  return command
    .addOption(
      env(
        new Option('--endpoints <list>', 'addresses of the nodes, comma-separated').default(
          DEFAULT_ENDPOINTS,
        ),
      ),
    )
    .addOption(
      env(
        new Option('--command-timeout <duration>', 'timeout for the whole command')
          .default(5_000, '5s')
          .argParser(duration('--command-timeout')),
      ),
    )
    .addOption(
      env(
        new Option('--dial-timeout <duration>', 'connection timeout')
          .default(2_000, '2s')
          .argParser(duration('--dial-timeout')),
      ),
    )
    .addOption(env(new Option('--cacert <file>', 'TLS: certificate authorities to trust')))
    .addOption(
      env(new Option('--crl-file <file>', 'TLS: list of revoked server certificates (CRL)')),
    )
    .addOption(env(new Option('--cert <file>', 'TLS: client certificate')))
    .addOption(env(new Option('--key <file>', 'TLS: private key for --cert')))
    .addOption(
      env(
        new Option(
          '--insecure-skip-tls-verify',
          'TLS: accept any server certificate, for tests only',
        ),
      ),
    )
    .addOption(
      env(
        new Option('--insecure-transport [yes]', 'false: use TLS for endpoints without a scheme'),
      ),
    )
    .addOption(
      env(new Option('--user <user>', 'NAME or NAME:PASSWORD, if authentication is enabled')),
    )
    .addOption(env(new Option('--password <password>', 'password for --user')))
}

/** Flags of commands that query or maintain single nodes, and need no keys. */
export function nodesOptions(command: Command): Command {
  const file = new Option('--cluster-file <file>', 'PBFT: file with the addresses of the nodes')
  const key = new Option('--signing-key <file>', 'PBFT: accepted but not required by this command')
  return clientOptions(command).addOption(env(file)).addOption(key)
}

/** Flags of commands that sign PBFT calls if they have a key, and otherwise use only addresses. */
export function operatorOptions(command: Command): Command {
  const file = new Option(
    '--cluster-file <file>',
    "PBFT: file with the replicas' public keys and addresses",
  )
  const key = new Option('--signing-key <file>', 'PBFT: private key of the user')
  return clientOptions(command).addOption(env(file)).addOption(env(key))
}

/**
 * Adds the flags of commands that use etcd's API. With `--cluster-file` they never trust a single
 * node. QUORATE_CLUSTER_FILE counts only with a signing key, since it is also set where `serve` or
 * a gateway runs.
 */
export function storeOptions(command: Command): Command {
  return operatorOptions(command)
    .on('option:cluster-file', () => command.setOptionValueWithSource('mustConfirm', true, 'cli'))
    .on('optionEnv:cluster-file', () => {
      const key =
        command.optsWithGlobals<ClientFlags>().signingKey ?? process.env.QUORATE_SIGNING_KEY
      if (key !== undefined) return
      command.setOptionValueWithSource('clusterFile', undefined, 'default')
      command.setOptionValueWithSource('ignoresClusterFile', true, 'env')
    })
}

/** A client's `--data-dir`. It ignores QUORATE_DATA_DIR, which is set for `serve`. */
export function dataDirOption(): Option {
  return new Option('--data-dir <dir>', 'connect to an embedded node through its data directory')
}

/**
 * `--archive`, for commands that may run a directory's node. It has no environment variable, as the
 * directory may be a copy that must not write to the original's archive.
 */
export function archiveOption(): Option {
  const help = 'with --data-dir: archive for changes made while the application is stopped'
  return new Option('--archive <place>', help).argParser((text) => {
    if (text.trim() !== '') return text
    throw usageError('--archive: expected a folder or s3://BUCKET/PREFIX, got nothing')
  })
}

/**
 * Runs a command's action with flags that connect to `--endpoints` or `--data-dir`. With `borrows`,
 * the command may run the node itself if no process has the directory open.
 */
export async function withTarget<F extends ClientFlags, T>(
  command: Command,
  borrows: boolean,
  action: (flags: F) => Promise<T>,
  prepare?: (dataDir: string) => Promise<void>,
): Promise<T> {
  const flags = targetFlags<F>(command)
  if (flags.dataDir === undefined) return action(flags)
  await prepare?.(flags.dataDir)
  return (await import('../directory.js')).withDirectory(flags, borrows, action)
}

/** Returns the flags of a command that accepts `--data-dir`. Throws CliError if they conflict. */
export function targetFlags<F extends ClientFlags>(command: Command): F {
  const flags = command.opts<F>()
  if (flags.dataDir === undefined && flags.archive !== undefined)
    throw usageError(
      '--archive: it needs --data-dir; a server uses the archive of its own settings',
    )
  if (flags.dataDir !== undefined && command.getOptionValueSource('endpoints') === 'cli')
    throw usageError('expected either --data-dir or --endpoints, got both')
  return flags
}

/** Adds the flags of commands that call peer ports. peer-access.ts also reads the environment. */
export function peerOptions(command: Command): Command {
  return command
    .argument(
      '[peer-urls...]',
      'peer URLs of one or more nodes (default: from the settings of `serve`)',
    )
    .option('--initial-cluster <list>', 'initial members, as name=http://host:port,...')
    .option('--cluster-secret-file <file>', "file with the members' shared secret")
    .option('--peer-cert-file <file>', "TLS: a member's certificate")
    .option('--peer-key-file <file>', 'TLS: private key for --peer-cert-file')
    .option(
      '--peer-trusted-ca-file <file>',
      "TLS: certificate authority that signed the members' certificates",
    )
    .option('--peer-crl-file <file>', 'TLS: list of revoked peer certificates (CRL)')
    .option('--config-file <file>', "read these settings from a node's YAML file")
}

export function submitterOptions(command: Command): Command {
  const file = new Option('--cluster-file <file>', 'PBFT: public keys of the replicas to trust')
  const signingKey = new Option(
    '--signing-key <file>',
    'PBFT: private key of this client (default: a new key)',
  )
  return command.addOption(env(file)).addOption(env(signingKey))
}

export function consistencyOption(
  help = 'read consistency; stale reads work without a leader',
): Option {
  return new Option('--consistency <kind>', help)
    .choices(['linearizable', 'stale', 'l', 's'])
    .default('linearizable')
}

/** Makes an option also read its environment variable: QUORATE_DATA_DIR for `--data-dir`. */
export function env(option: Option): Option {
  return option.env(`QUORATE_${option.name().replaceAll('-', '_').toUpperCase()}`)
}

export function number(flag: string, min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (!/^[0-9]+$/.test(text) || value < min || value > max)
      throw usageError(`${flag}: expected a whole number from ${min} to ${max}, got ${quote(text)}`)
    return value
  }
}

export function probability(flag: string): (text: string) => number {
  return (text) => {
    const p = Number(text)
    if (!/^[0-9]*\.?[0-9]+$/.test(text) || p > 1)
      throw usageError(`${flag}: expected a probability from 0 to 1, got ${quote(text)}`)
    return p
  }
}

export function duration(flag: string): (text: string) => number {
  return (text) => {
    const ms = parseDuration(text)
    if (ms === null)
      throw usageError(
        `${flag}: expected a duration such as 5s or 500ms, up to 24h, got ${quote(text)}`,
      )
    return ms
  }
}

function quote(text: string): string {
  return JSON.stringify(text)
}

export function hexOption(): Option {
  return env(new Option('--hex', 'with -w simple, print bytes as \\x61'))
}

export function writeOutOption(): Option {
  const option = new Option('-w, --write-out <format>', 'output format, as in etcdctl')
  return env(option.choices(WRITE_OUTS).default('simple'))
}
