/**
 * The promise `capacity`: a call succeeds if it has enough time, and its link and the cluster have
 * enough capacity. The cases provoke the rules that protect against overload and dead connections.
 */
import { nextInt, type RandomState } from '../../../src/base/random.js'
import { Client, type ClientOptions, op } from '../../../src/client/index.js'
import type { Case, SeededPromise } from './case.js'
import { type Calls, clientCalls } from './program.js'
import type { Scene } from './scene.js'
import { sleep, until } from './site.js'

const TIMEOUT_MS = 5_000
/** At the round trip of a distant link, this limits a `Client` to 50 or more writes a second. */
const INFLIGHT_MAX = 8
const DELAY_MS = [40, 60] as const
const WRITE_INTERVAL_MS = 50
/** More than such a `Client` can write within the timeout. */
const BURST_WRITES = [550, 700] as const
/** An outage lasts until the first calls have timed out. */
const OUTAGE_MS = [5_200, 7_500] as const
/** A write must succeed if it has this much time left when the outage or the burst ends. */
const LEFT_MS_MIN = 1_500
const AFTERMATH_MS = 3_000

const MESSAGE_BYTES = 600_000
/** Longer than any idle timer. The longest ones, of pings and watch heartbeats, take 15 s. */
const TRANSFER_MS = [17_000, 22_000] as const
/** The timeout of a long call, as a multiple of the time that its bytes need. */
const TRANSFER_FACTOR = 1.5

type Transport = Pick<ClientOptions, 'transport'>
type Situation = (scene: Scene, calls: Calls, random: RandomState) => Promise<string[]>

const SITUATIONS: Record<string, Situation> = {
  'after a pause': (scene, calls, random) =>
    writeThrough(scene, calls, random, async () => {
      const ms = nextInt(random, ...OUTAGE_MS)
      scene.site.suspendAll!(ms)
      await sleep(ms)
    }),

  'after a lost quorum': (scene, calls, random) =>
    writeThrough(scene, calls, random, async () => {
      for (const name of scene.others) await scene.site.kill(name)
      await sleep(nextInt(random, ...OUTAGE_MS))
      for (const name of scene.others) scene.serve(name)
    }),

  'after a burst': (scene, calls, random) =>
    writeThrough(scene, calls, random, async () => {
      const length = nextInt(random, ...BURST_WRITES)
      await Promise.allSettled(Array.from({ length }, (_, n) => put(calls, `burst${n}`, '')))
    }),

  async 'a long request'(scene, calls, random) {
    // A PBFT client sends a late request to all replicas, so its uplink needs that capacity.
    const copies = scene.protocol === 'pbft' && calls.client ? scene.servers.length : 1
    return transfer(scene, calls, random, copies, (timeoutMs) =>
      put(calls, 'large', 'x'.repeat(MESSAGE_BYTES), timeoutMs),
    )
  },

  async 'a long response'(scene, calls, random) {
    await calls.put('large', 'x'.repeat(MESSAGE_BYTES))
    const success = [op.put('key', ''), op.get('large')]
    const { client, etcd, tables } = calls
    return transfer(scene, calls, random, 1, (timeoutMs) => {
      if (client) return client.txn({ compare: [], success, failure: [] }, { timeoutMs })
      if (!etcd) return tables!().read(({ rows }) => rows.get('large'), { timeoutMs })
      return etcd
        .txn({ timeoutMs })
        .success(...success)
        .commit()
    })
  },
}

export const capacity: SeededPromise = ({ way, protocol, isSimulated }) => {
  if (!isSimulated) return []
  // Over PBFT, a `Client` has only one transport.
  const transports: Transport[] =
    way.api === 'Client' && protocol === 'raft'
      ? [{ transport: 'unary' }, { transport: 'stream' }]
      : [{}]
  return transports.flatMap((options) =>
    Object.entries(SITUATIONS).map(([name, situation]): Case[] => [
      {
        name: options.transport ? `${name}, ${options.transport}` : name,
        run: async (scene, random) => situation(scene, await open(scene, options), random),
      },
    ]),
  )
}

async function open(scene: Scene, transport: Transport): Promise<Calls> {
  let calls: Calls = await scene.start()
  if (calls.client) {
    const options = { ...scene.clientOptions, ...scene.trustOf('app'), ...transport }
    calls = clientCalls(scene.own(new Client({ ...options, inflightMax: INFLIGHT_MAX })))
  }
  await until('a first write', () => calls.put('key', ''))
  return calls
}

function put(calls: Calls, key: string, value: string, timeoutMs = TIMEOUT_MS): Promise<unknown> {
  const keys = calls.client ?? calls.etcd
  if (keys) return keys.put(key, value, { timeoutMs })
  return calls.tables!().write(({ rows }) => rows.set(key, value), { timeoutMs })
}

/** Writes at less than half of the capacity, before, during and after the `event`. */
async function writeThrough(
  scene: Scene,
  calls: Calls,
  random: RandomState,
  event: () => Promise<void>,
): Promise<string[]> {
  scene.site.shapeLink!({ delayMs: nextInt(random, ...DELAY_MS) })
  const write = async (key: string) => {
    const startedAt = performance.now()
    const error = await put(calls, key, '').then(
      () => null,
      (thrown: Error & { mayHaveEffect: boolean }) => thrown,
    )
    return { startedAt, endedAt: performance.now(), error }
  }
  const pending: ReturnType<typeof write>[] = []
  const timer = setInterval(() => pending.push(write(`key${pending.length}`)), WRITE_INTERVAL_MS)
  await sleep(1_000)
  await event()
  const overAt = performance.now()
  await sleep(AFTERMATH_MS)
  clearInterval(timer)

  const writes = await Promise.all(pending)
  // The members may have to elect a leader first.
  const successes = writes.filter(({ error, endedAt }) => error === null && endedAt >= overAt)
  if (successes.length === 0) return ['no write succeeded afterwards']
  const servedAt = Math.min(...successes.map(({ endedAt }) => endedAt))
  return writes.flatMap(({ startedAt, endedAt, error }) => {
    const leftMs = Math.round(startedAt + TIMEOUT_MS - servedAt)
    if (error === null || leftMs < LEFT_MS_MIN) return []
    // A plain write is not sent again if the outage has left its outcome unknown.
    if (calls.hasPlainPuts && error.mayHaveEffect && startedAt < overAt) return []
    const afterMs = Math.round(endedAt - startedAt)
    return `a write that had ${leftMs} ms left failed ${afterMs} ms after its start: ${error}`
  })
}

/** Makes one call on a slow link, beside reads whose timeouts make the client redial. */
async function transfer(
  scene: Scene,
  calls: Calls,
  random: RandomState,
  copies: number,
  call: (timeoutMs: number) => Promise<unknown>,
): Promise<string[]> {
  const transferMs = nextInt(random, ...TRANSFER_MS)
  const bytesPerMs = Math.ceil((copies * MESSAGE_BYTES) / transferMs)
  scene.site.shapeLink!({ delayMs: nextInt(random, 1, DELAY_MS[1]), bytesPerMs })
  const timer = setInterval(() => calls.get('key').catch(() => {}), nextInt(random, 4_000, 8_000))
  const timeoutMs = Math.round(TRANSFER_FACTOR * transferMs)
  return call(timeoutMs)
    .then(
      () => [],
      (error) => [`a call that needs ${transferMs} ms of its ${timeoutMs} ms failed: ${error}`],
    )
    .finally(() => clearInterval(timer))
}
