/** The real client and four real replicas of a confirmed backup, in simulated time. n1 is the faulty one. */
import { createHash } from 'node:crypto'
import { setImmediate as nextLoop } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { CONFIRM_BACKUP } from '../../../src/client/methods.js'
import { ConfirmedBackup } from '../../../src/client/pbft/confirmed-backup.js'
import { replyKeyring } from '../../../src/client/pbft/connect-cluster.js'
import { downloadRequestBytes } from '../../../src/consensus/authentication/backup-statements.js'
import { featuresUpTo, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import type {
  ConfirmBackupRequest as Request,
  ConfirmBackupResponse as Response,
} from '../../../src/gen/quorate/v1/quorate.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { LocalStream } from '../../../src/rpc/local-stream.js'
import { Code } from '../../../src/rpc/status.js'
import type { ServerStream } from '../../../src/rpc/types.js'
import { ConfirmedBackups } from '../../../src/server/confirmed-backups.js'
import { Backups } from '../../../src/server/etcd/backups.js'
import { wrapStream } from '../../../src/server/etcd/streams.js'
import { command, speak } from '../machine/helpers.js'
import { restored } from './helpers.js'

type Stream = ServerStream<Request, Response>
type Serve = (stream: Stream) => void

const NAMES = ['n1', 'n2', 'n3', 'n4']
const TIMEOUT_MS = 5_000
const clusterId = 'c1'
const keyOf = (name: string) => nodeSuite.signer(createHash('sha256').update(name).digest())
const idOf = (number: number) => new Uint8Array(16).fill(number)
const piece = (value: Uint8Array): Response => ({ step: { $case: 'piece', value } })

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
  })
})
afterEach(() => void vi.useRealTimers())

function replicaOf(replica: string, value = 'true', signer = keyOf(replica)) {
  const kv = new KvMachine()
  const backups = new Backups(() => expect.unreachable())
  const voice = { suite: nodeSuite, clusterId, epoch: 0, signer }
  const confirmed = new ConfirmedBackups({ replica, voice, kv, backups })
  const { put, compact } = speak(kv)
  put({ key: 'k', value })
  put({ key: 'large', value: 'x'.repeat(400_000) })
  return {
    ...{ kv, backups },
    serve: (stream: Stream) => confirmed.serve(stream),
    /** Returns the status. The store then changes, and drops the state's history. */
    order(id = 1, { by = 'root', features = SUPPORTED_FEATURES } = {}) {
      const context = { index: 9, time: 0, principal: keyOf(by).publicKey, features }
      const [status] = kv.apply(encodeCommand(CommandTag.BACKUP, idOf(id)), context)
      put({ key: 'k', value: `later at ${replica}` })
      compact(kv.revision)
      return status
    },
  }
}

function ordered(...given: Parameters<typeof replicaOf>) {
  const replica = replicaOf(...given)
  replica.order()
  return replica
}

function call(serve: Serve): LocalStream<Response, Request> {
  const { request, response } = CONFIRM_BACKUP
  const [client, server] = [new LocalStream(response, request), new LocalStream(request, response)]
  LocalStream.connect(client, server, {
    failed: (error) => expect.fail(String(error)),
    closed() {},
  })
  serve(server)
  return client
}

/** Lets time pass until the promise settles. */
async function within<T>(ms: number, promise: Promise<T>): Promise<T> {
  let isSettled = false
  void Promise.allSettled([promise]).then(() => {
    isSettled = true
  })
  for (let passed = 0; !isSettled; passed += 20) {
    if (passed > ms) throw new Error(`no end within ${ms} ms`)
    await nextLoop()
    vi.advanceTimersByTime(20)
  }
  return promise
}

/** `given`: what answers in place of a correct replica, or at a further endpoint. */
async function save(given: Record<string, Serve>, { id = 1, writeMs = 0 } = {}) {
  const replicas = NAMES.map((name) => ({ name, publicKey: keyOf(name).publicKey }))
  const endpoints = [...NAMES, ...Object.keys(given)]
  const warnings: string[] = []
  const backup = new ConfirmedBackup({
    ...{ clusterId, id: idOf(id), signer: keyOf('root'), timeoutMs: TIMEOUT_MS },
    keyring: replyKeyring({ clusterId, replicas }),
    endpoints: new Map(endpoints.map((one) => [one, NAMES.find((name) => name === one)])),
    open: (endpoint) => call(given[endpoint] ?? ordered(endpoint).serve),
    warn: (text) => warnings.push(text),
  })
  let file: Uint8Array[] = []
  const saving = backup.save(async (pieces) => {
    file = []
    for await (const one of pieces) {
      file.push(one)
      if (writeMs > 0) await new Promise((done) => setTimeout(done, writeMs))
    }
  })
  const signers = await within(4 * TIMEOUT_MS + 40 * writeMs, saving)
  await within(2 * TIMEOUT_MS, backup.close(''))
  const [found] = speak(restored(Buffer.concat(file.slice(0, -1)))).list({ key: 'k' })
  return { found, signers, warnings }
}

/** n1 confirms the true backup, and then does this with each piece. */
function sending(send: (stream: Stream, bytes: Uint8Array, at: number) => unknown): Serve {
  return (stream) => {
    let at = 0
    const write = ({ step }: Response): boolean => {
      if (step?.$case === 'piece') send(stream, step.value, at++)
      else stream.write({ step })
      return true
    }
    ordered('n1').serve(wrapStream(stream, { write }))
  }
}

const down: Serve = (stream) => stream.end()
/** It answers after a faulty one. */
const late =
  (name: string): Serve =>
  (stream) =>
    setTimeout(ordered(name).serve, 1_000, stream)

describe('a confirmed backup', () => {
  test('has the state at its command, and the replicas then free that state', async () => {
    const [n1, n2] = [ordered('n1'), ordered('n2')]
    const saved = await save({ n1: n1.serve, n2: n2.serve })
    expect(saved).toEqual({ found: 'k=true', signers: NAMES, warnings: [] })
    expect([n1, n2].map(({ kv }) => kv.isHeldBack)).toEqual([false, false])
    expect([n1, n2].map(({ backups }) => backups.ageSeconds !== null)).toEqual([true, false])
    vi.advanceTimersByTime(3_600_000)
    expect(n2.backups.record.last.failedAtMs).toBe(0)
  })

  test('keeps only the store of its sender full', { tags: 'slow' }, async () => {
    const [n1, n2, n3] = [ordered('n1'), ordered('n2'), ordered('n3')]
    for (const { kv } of [n1, n2]) speak(kv).apply(command.alarm(1, 1))
    let heldBack: boolean[] = []
    setTimeout(() => {
      heldBack = [n2, n3].map(({ kv }) => kv.isHeldBack)
    }, 2 * TIMEOUT_MS)
    const saved = await save({ n1: n1.serve, n2: n2.serve, n3: n3.serve }, { writeMs: TIMEOUT_MS })
    expect(saved).toEqual({ found: 'k=true', signers: NAMES, warnings: [] })
    expect(heldBack).toEqual([false, true])
  })

  test('waits for a replica that executes the command later', async () => {
    const n2 = replicaOf('n2')
    setTimeout(() => n2.order(), 2_000)
    expect((await save({ n2: n2.serve, n3: down, n4: down })).signers).toEqual(['n1', 'n2'])
  })

  test('blames no replica for a slow disk of the client', async () => {
    expect((await save({}, { writeMs: 2 * TIMEOUT_MS })).warnings).toEqual([])
  })

  test.each<[string, Serve, RegExp]>([
    ['has another state', (to) => ordered('n1', 'false').serve(to), /has a false backup/],
    ['is silent', () => {}, /has not confirmed/],
    ['never confirms', (to) => replicaOf('n1').serve(to), /has not confirmed the backup in time/],
    [
      'sends other bytes',
      sending((to, bytes) => to.write(piece(bytes.toReversed()))),
      /its digest/,
    ],
    [
      'sends without an end',
      sending((to) => setInterval(() => to.write(piece(new Uint8Array(99_999))), 20)),
      /longer than/,
    ],
    [
      'sends single bytes',
      sending((to, bytes) => to.write(piece(bytes.subarray(0, 1)))),
      /page is incomplete/,
    ],
    [
      'ends early',
      sending((to, bytes, at) => (at < 3 ? to.write(piece(bytes)) : to.end())),
      /truncated/,
    ],
    ['stalls', sending(() => {}), /too slowly/],
    [
      'sends each piece just in time',
      sending((to, bytes, at) => setTimeout(() => to.write(piece(bytes)), at * 0.9 * TIMEOUT_MS)),
      /too slowly/,
    ],
  ])('names a replica that %s, and takes another', async (_, n1, why) => {
    const { found, warnings } = await save({ n1, n2: late('n2'), n3: late('n3'), n4: late('n4') })
    expect(found).toBe('k=true')
    expect(warnings).toEqual([expect.stringMatching(why)])
    expect(warnings[0]).toMatch(/^n1 /)
  })

  test.each([
    ['at two endpoints', 'n1'],
    ['in the name of another', 'n2'],
  ])('is not confirmed by one replica that signs %s', async (_, name) => {
    const [n1, other] = [ordered('n1', 'false').serve, ordered(name, 'false', keyOf('n1')).serve]
    await expect(save({ n1, other, n2: down, n3: down })).rejects.toThrow(/fewer than 2 replicas/)
  })

  test('is not replaced by an old one with its signatures', async () => {
    const [recording, replaying]: [Record<string, Serve>, Record<string, Serve>] = [{}, {}]
    for (const name of NAMES) {
      const sent: Response[] = []
      recording[name] = (to) =>
        ordered(name).serve(wrapStream(to, { write: (one) => sent.push(one) > 0 && to.write(one) }))
      replaying[name] = (to) => sent.map((one) => to.write(one))
    }
    await save(recording)
    await expect(save(replaying, { id: 2 })).rejects.toThrow(/fewer than 2 replicas/)
  })

  test("is not prevented by a replica that passes the client's claim on", async () => {
    const n2 = ordered('n2')
    const n1: Serve = (stream) => {
      stream.write({ step: { $case: 'replica', value: 'n2' } })
      stream.onMessage((claim) => call(n2.serve).write(claim))
    }
    const { signers } = await save({ n1, n2: (to) => setTimeout(n2.serve, 1_000, to), n4: down })
    expect(signers).toEqual(['n2', 'n3'])
  })
})

describe('a replica', () => {
  /** Resolves with OK once it has confirmed, and leaves the call open. */
  function claim({ serve }: { serve: Serve }, by = 'root', id = idOf(1)): Promise<unknown> {
    const stream = call(serve)
    const signature = keyOf(by).sign(downloadRequestBytes({ clusterId, replica: 'n2', id }))
    stream.write({ step: { $case: 'claim', value: { id, signature } } })
    const answered = new Promise((resolve) => {
      stream.onMessage(({ step }) => step?.$case === 'confirmation' && resolve(Code.OK))
      stream.onClose((error) => resolve(error?.code))
    })
    return within(60_000, answered)
  }

  test('gives a backup only to the key that has ordered it, and only once', async () => {
    const n2 = ordered('n2')
    expect(await claim(n2, 'root', new Uint8Array(999))).toBe(Code.INVALID_ARGUMENT)
    expect(await claim(n2, 'other')).toBe(Code.PERMISSION_DENIED)
    expect(await claim(n2)).toBe(Code.OK)
    expect(await claim(n2)).toBe(Code.PERMISSION_DENIED)
  })

  test('lets only root order a backup', async () => {
    const n2 = replicaOf('n2')
    n2.kv.installRoot(toHex(keyOf('root').publicKey))
    expect(n2.order(1, { by: 'other' })).toBe(Code.PERMISSION_DENIED)
    expect(await claim(n2, 'other')).toBe(Code.NOT_FOUND)
    expect(n2.order()).toBe(Code.OK)
  })

  test('answers as 0.5.0 does until the upgrade is finished', () => {
    expect(replicaOf('n2').order(1, { features: featuresUpTo('0.5.0') })).toBe(Code.UNIMPLEMENTED)
  })

  test('frees the state of a silent client, and reports its backup as failed', async () => {
    const n2 = ordered('n2')
    await claim(n2)
    expect(n2.kv.isHeldBack).toBe(true)
    vi.advanceTimersByTime(30_000)
    expect(n2.kv.isHeldBack).toBe(false)
    vi.advanceTimersByTime(600_000)
    await nextLoop()
    vi.advanceTimersByTime(600_000)
    expect(n2.backups.record.last.error).toMatch(/without a result/)
  })

  test('keeps only the newest states that nobody reads', async () => {
    const n2 = replicaOf('n2')
    for (let id = 1; id <= 5; id++) n2.order(id)
    expect(await claim(n2, 'root', idOf(2))).toBe(Code.OK)
    expect(await claim(n2)).toBe(Code.NOT_FOUND)
  })
})
