/** `lock` and `elect`: hold a lock or leadership until a signal arrives or a command exits. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { anySignal } from '../../client/abort.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { CliError, EXIT } from '../errors.js'
import { rangeLines } from '../format/etcd/fields.js'
import { rangeFields } from '../format/etcd/json.js'
import { type HexFlag, printPair, printPairs } from '../format/etcd/pair.js'
import { type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { type ClientFlags, withEtcd } from '../session.js'
import { handleSignals } from '../signals.js'

/** Exit code of shells for a missing command. */
const NO_SUCH_COMMAND = 127
const SIGNALLED = 128

/** The lease TTL in seconds that `--ttl 0` selects, as in etcdctl. */
const SESSION_TTL = 60

type HoldFlags = ClientFlags & WriteOutFlag & HexFlag

export async function lock(
  name: string,
  words: readonly string[],
  flags: HoldFlags & { readonly ttl: number },
): Promise<number> {
  const command = words[0] === '--' ? words.slice(1) : words
  return await withEtcd(flags, async (client) => {
    const stop = stopSignal()
    const held = await client.lock(name, { ttl: flags.ttl || SESSION_TTL, signal: stop })
    try {
      if (command.length > 0)
        return await runUnder({ lost: held.lost, stop }, command, {
          ETCD_LOCK_KEY: held.key,
          ETCD_LOCK_REV: String(held.token),
        })
      await printKey(client, held.key, flags)
      await untilStopped(stop, held.lost, `lock ${name}`)
      return EXIT.ok
    } finally {
      await held.release().catch(() => {})
    }
  })
}

export async function elect(
  name: string,
  proposal: string | undefined,
  flags: HoldFlags & { readonly listen?: boolean },
): Promise<number> {
  const stop = stopSignal()
  return await withEtcd(flags, async (client) => {
    if (flags.listen === true) return await observe(client, name, { stop, flags })
    if (proposal === undefined)
      throw new CliError(EXIT.usage, 'elect: expected a proposal, or --listen')
    const leadership = await client.election(name).campaign(proposal, { signal: stop })
    try {
      await printKey(client, leadership.key, flags)
      await untilStopped(stop, leadership.lost, `leadership of ${name}`)
      return EXIT.ok
    } finally {
      await leadership.resign().catch(() => {})
    }
  })
}

async function observe(
  client: EtcdClient,
  name: string,
  { stop, flags }: { readonly stop: AbortSignal; readonly flags: HoldFlags },
): Promise<number> {
  // Formats other than `simple` print a whole range response, so they read the key again.
  for await (const leader of client.election(name).observe({ signal: stop }))
    if ((flags.writeOut ?? 'simple') === 'simple') printPair(leader, flags)
    else await printKey(client, leader.key, flags)
  return EXIT.ok
}

/** Prints the key like `get`. */
async function printKey(
  client: EtcdClient,
  key: string | Uint8Array,
  flags: HoldFlags,
): Promise<void> {
  const response = await client.range(key)
  writeOut(flags, {
    simple: () => {
      printPairs(response.kvs, flags)
    },
    json: () => rangeFields(response),
    fields: () => rangeLines(response),
  })
}

/** Throws if the lock or leadership is lost before the user stops the command. */
async function untilStopped(stop: AbortSignal, lost: AbortSignal, what: string): Promise<void> {
  if (!stop.aborted && !lost.aborted) await once(anySignal(stop, lost).signal, 'abort')
  if (lost.aborted)
    throw new CliError(EXIT.unavailable, `the ${what} is lost: its lease has expired`)
}

/** Runs the command, and terminates it if the lock is lost or this process is stopped. */
async function runUnder(
  { lost, stop }: { readonly lost: AbortSignal; readonly stop: AbortSignal },
  [program = '', ...args]: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<number> {
  const child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, ...env } })
  const { signal: over, detach } = anySignal(lost, stop)
  const end = () => child.kill('SIGTERM')
  over.addEventListener('abort', end)
  try {
    const [code]: unknown[] = await once(child, 'exit')
    if (lost.aborted)
      throw new CliError(EXIT.unavailable, 'the lock is lost: its lease has expired')
    return typeof code === 'number' ? code : SIGNALLED
  } catch (error) {
    if (error instanceof CliError) throw error
    throw new CliError(NO_SUCH_COMMAND, `${program} cannot be run: ${String(error)}`)
  } finally {
    detach()
  }
}

/** Returns an AbortSignal that SIGINT or SIGTERM aborts. A second signal exits the process. */
function stopSignal(): AbortSignal {
  const stop = new AbortController()
  handleSignals(['SIGINT', 'SIGTERM'], () => {
    if (stop.signal.aborted) process.exit(EXIT.interrupted)
    stop.abort(new CliError(EXIT.interrupted, 'stopped while waiting'))
  })
  return stop.signal
}
