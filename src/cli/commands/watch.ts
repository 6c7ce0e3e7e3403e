/** `watch`: prints changes in etcdctl's format until it is stopped. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { EtcdClient } from '../../client/etcd/client.js'
import type { WatchBatch, WatchEvent } from '../../client/etcd/watch.js'
import type { ResponseHeader } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CliError, complain, EXIT, lineOf, usageError } from '../errors.js'
import { headerLines, kvLines } from '../format/etcd/fields.js'
import { headerFields, kvFields } from '../format/etcd/json.js'
import { type HexFlag, printPair } from '../format/etcd/pair.js'
import { type Field, type Json, type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { print } from '../output.js'
import { parseWatchLine, splitCommand, type WatchArguments } from '../parse/watch-line.js'
import { type ClientFlags, withEtcd } from '../session.js'

interface WatchFlags extends ClientFlags, WriteOutFlag, HexFlag {
  readonly rev?: number
  readonly prefix?: boolean
  readonly prevKv?: boolean
  readonly progressNotify?: boolean
  readonly interactive?: boolean
}

/** Runs `watch`. `words` are all arguments that are not flags, including `--`. */
export async function watch(words: readonly string[], flags: WatchFlags): Promise<void> {
  await withEtcd(flags, async (client) => {
    if (flags.interactive === true) return await interactive(client, flags)
    const { range, command } = splitCommand(words)
    const [key, end, more] = range.length > 0 ? range : rangeInEnvironment()
    if (key === undefined || more !== undefined)
      throw usageError(
        'watch: expected a key and an optional range end, or -i; put a command after --',
      )
    if (end !== undefined && flags.prefix === true)
      throw usageError('--prefix: cannot be combined with range_end')
    const { prefix = false, prevKv = false, rev = 0 } = flags
    const ask = { key, ...(end === undefined ? {} : { end }), prefix, prevKv, rev, command }
    await follow(client, ask, flags)
  })
}

/** Like etcdctl, takes the range from the environment if the command names no key. */
function rangeInEnvironment(): string[] {
  const { ETCDCTL_WATCH_KEY: key, ETCDCTL_WATCH_RANGE_END: end } = process.env
  if (key === undefined) return []
  return end === undefined ? [key] : [key, end]
}

/** Runs a watch for each line of stdin, and ends when stdin does, like etcdctl. */
async function interactive(client: EtcdClient, flags: WatchFlags): Promise<void> {
  const lines = createInterface({ input: process.stdin, terminal: false })
  const failed = new AbortController()
  const reading = (async () => {
    for await (const line of lines) {
      const ask = parseWatchLine(line)
      if (ask === null) continue
      follow(client, ask, flags).catch((error: unknown) => failed.abort(error))
    }
  })()
  await Promise.race([reading, once(failed.signal, 'abort')])
  failed.signal.throwIfAborted()
}

async function follow(client: EtcdClient, ask: WatchArguments, flags: WatchFlags): Promise<void> {
  // Reports a lost connection once until the next change. Otherwise an unreachable cluster would
  // look like a key that does not change.
  let isLossReported = false
  const watching = client.watch(ask.key, {
    ...(ask.end === undefined ? { prefix: ask.prefix } : { rangeEnd: ask.end }),
    ...(ask.rev === 0 ? {} : { startRevision: ask.rev }),
    prevKv: ask.prevKv,
    progressNotify: flags.progressNotify ?? false,
    onDisconnect: (error) => {
      if (!isLossReported) complain(`watch: trying again: ${lineOf(error)}`)
      isLossReported = true
    },
  })
  for await (const batch of watching) {
    isLossReported = false
    tell(batch, watching.header, flags)
    for (const event of batch.events)
      if (ask.command.length > 0) await run(ask.command, event, batch)
  }
}

function tell(batch: WatchBatch, newest: ResponseHeader | undefined, flags: WatchFlags): void {
  const header = newest && { ...newest, revision: batch.revision }
  writeOut(flags, {
    simple: () => {
      if (batch.events.length === 0) print(`progress notify: ${batch.revision}`)
      for (const event of batch.events) tellEvent(event, flags)
    },
    json: () => ({
      Header: headerFields(header),
      Events: batch.events.map(eventFields),
      CompactRevision: 0,
      Canceled: false,
      Created: false,
    }),
    fields: () => [...headerLines(header), ...batch.events.flatMap(eventLines)],
  })
}

function tellEvent({ type, kv, prevKv }: WatchEvent, flags: HexFlag): void {
  print(type === 'put' ? 'PUT' : 'DELETE')
  for (const one of prevKv === null ? [kv] : [prevKv, kv]) printPair(one, flags)
}

function eventFields({ type, kv, prevKv }: WatchEvent): Json {
  return {
    ...(type === 'delete' ? { type: 1 } : {}),
    kv: kvFields(kv),
    ...(prevKv === null ? {} : { prev_kv: kvFields(prevKv) }),
  }
}

function eventLines({ type, kv, prevKv }: WatchEvent): Field[] {
  return [
    ['Type', type === 'put' ? 'PUT' : 'DELETE'],
    ...(prevKv === null ? [] : kvLines(prevKv, 'Prev')),
    ...kvLines(kv),
  ]
}

/** Runs the user's command for one event, and waits for it, so events are handled in order. */
async function run(
  [program = '', ...args]: readonly string[],
  { type, kv }: WatchEvent,
  batch: WatchBatch,
): Promise<void> {
  const env = {
    ETCD_WATCH_REVISION: String(batch.revision),
    ETCD_WATCH_EVENT_TYPE: JSON.stringify(type === 'put' ? 'PUT' : 'DELETE'),
    ETCD_WATCH_KEY: JSON.stringify(Buffer.from(kv.key).toString()),
    ETCD_WATCH_VALUE: JSON.stringify(Buffer.from(kv.value).toString()),
  }
  const child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, ...env } })
  const [code, signal]: unknown[] = await once(child, 'exit').catch((error: unknown) => {
    throw new CliError(EXIT.generic, `${program} cannot be run: ${String(error)}`)
  })
  if (code !== 0)
    throw new CliError(EXIT.generic, `${program} ended with ${String(code ?? signal)}`)
}
