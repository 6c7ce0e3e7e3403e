/** Administrative changes, from a replica's verification to their effect on the store. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { EMPTY, toHex } from '../../../src/base/bytes.js'
import { encodeAdminCommands, splitWords } from '../../../src/cli/parse/admin-command.js'
import {
  ADMIN_CHANGE_BYTES_MAX,
  ADMIN_COMMANDS_MAX,
  type AdminChange,
  adminChangeBytes,
  decodeAdminChange,
  encodeAdminChange,
} from '../../../src/consensus/admin-change.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import {
  decodeFeatures,
  encodeFeatures,
  featureSet,
  featuresUpTo,
  SUPPORTED_FEATURES,
} from '../../../src/consensus/features.js'
import { decodeKeyChange } from '../../../src/consensus/key-change.js'
import { decodeVersion } from '../../../src/consensus/machine-version.js'
import { decodeVote } from '../../../src/consensus/maintenance-vote.js'
import { batchDigest, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import { isWellFormed } from '../../../src/consensus/request-validation.js'
import { AlarmRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { adminRejection } from '../../../src/machine/admin-changes.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { CLUSTER, named, REALM, signerOf, voice } from '../../support/keys.js'

const [ROOT_KEY, APP_KEY, NEW_N4_KEY] = [signerOf(5), signerOf(6), signerOf(7)]
const [ROOT, APP] = [toHex(ROOT_KEY.publicKey), toHex(APP_KEY.publicKey)]
const GRANT = [`user add ${APP}`, 'role add app', `user grant-role ${APP} app`]
const BACKUP = encodeCommand(CommandTag.BACKUP, new Uint8Array(16))
const OF_0_6_0 = featuresUpTo('0.6.0')

const encoded = (...lines: string[]) => encodeAdminCommands(lines.map(splitWords))

interface Signing extends Partial<AdminChange> {
  readonly by?: readonly number[]
  readonly clusterId?: string
}

function signed(
  lines = GRANT,
  { by = [1, 2, 3], clusterId = CLUSTER, ...rest }: Signing = {},
): AdminChange {
  const body = { epoch: 0, number: 1, replacesUsers: false, ...encoded(...lines), ...rest }
  const bytes = adminChangeBytes(clusterId, body)
  return {
    ...body,
    signatures: by.map((n) => ({ signer: `n${n}`, signature: signerOf(n).sign(bytes) })),
  }
}

function requestOf(change: AdminChange, seq = 1) {
  const command = encodeAdminChange(change)
  return signRequests(voice(APP_KEY), [
    { session: 0, seq, ackedThrough: 0, command, enables: true },
  ])[0]!
}

/** A backup whose faulty primary proposes anything. */
class Replica {
  readonly kv = new KvMachine()
  readonly machine: SessionMachine
  readonly #keyring = new Keyring({
    ...REALM,
    replicas: [1, 2, 3, 4].map((n) => named(`n${n}`, signerOf(n))),
    clients: [named('app', APP_KEY)],
    allowAnonymousClients: false,
  })

  constructor(features = SUPPORTED_FEATURES) {
    this.kv.installRoot(ROOT)
    this.machine = new SessionMachine(this.kv, undefined, features)
  }

  /** Returns why the change was not applied, or null. */
  submit(change: AdminChange, nonce = this.machine.appliedIndex + 1): string | null {
    const { replicaKeys } = this.#keyring
    const request = requestOf(change, nonce)
    const [index, { epoch }] = [this.machine.appliedIndex + 1, replicaKeys]
    const batch = { time: 1, requests: [request] }
    const digest = batchDigest(REALM.suite.digest, CLUSTER, batch)
    const unsigned = {
      type: 'Proposed',
      sender: 'n1',
      epoch,
      view: 0,
      index,
      digest,
      signature: EMPTY,
    } as const
    const proposed = { ...unsigned, signature: signerOf(1).sign(signedBytes(CLUSTER, unsigned)) }
    if (this.#keyring.admit({ type: 'PrePrepare', proposed, batch }) === null)
      return replicaKeys.problem(request) ?? 'malformed'
    const voters = { epoch, needed: 2, formerKeys: [] }
    const [answer] = this.machine.applyEntry({ ...batch, index, voters })
    return adminRejection(change, answer!.subarray(1))
  }

  expectRejected(change: AdminChange, cause: string): void {
    const state = () => [this.kv.hash(), this.machine.nextChangeNumber, this.machine.features]
    const before = state()
    expect(this.submit(change)).toEqual(expect.stringContaining(cause))
    expect(state()).toEqual(before)
  }

  replaceKeyOfN4(): void {
    const keys = { formerKey: signerOf(4).publicKey, publicKey: NEW_N4_KEY.publicKey }
    this.#keyring.replicaKeys.follow([{ epoch: 1, replica: 'n4', ...keys, signatures: [] }])
  }

  /** Returns whether a client's ordinary command succeeds. */
  run(command: string | Uint8Array, signer = ROOT_KEY, features = SUPPORTED_FEATURES): boolean {
    const bytes = typeof command === 'string' ? encoded(command).commands[0]! : command
    return (
      this.kv.apply(bytes, { index: 1, time: 1, features, principal: signer.publicKey })[0] === 0
    )
  }
}

describe('a change is rejected without effect', () => {
  const INVALID = 'the signature of n1 is invalid'

  it.each<[string, AdminChange, string]>([
    ['too few signatures', signed(GRANT, { by: [1, 2] }), '2 signatures of 3'],
    ['duplicate signatures', signed(GRANT, { by: [1, 2, 2] }), 'two signatures of one replica'],
    ['the signature of root', signed(GRANT, { by: [1, 2, 5] }), 'the signature of n5 is invalid'],
    ['edited commands', { ...signed(), ...encoded('auth disable') }, INVALID],
    ['an edited number', { ...signed(GRANT, { number: 2 }), number: 1 }, INVALID],
    ['an edited epoch', { ...signed(GRANT, { epoch: 1 }), epoch: 0 }, INVALID],
    ['an edited replacesUsers', { ...signed(), replacesUsers: true }, INVALID],
    ['edited features', { ...signed(), features: encodeFeatures(SUPPORTED_FEATURES) }, INVALID],
    ['signatures for another cluster', signed(GRANT, { clusterId: 'c2' }), INVALID],
    ['a future epoch', signed(GRANT, { epoch: 1 }), 'epoch 1 has not begun'],
    ['a future number', signed(GRANT, { number: 2 }), 'the next number is 1'],
    ['unknown features', signed([], { features: encodeFeatures(['later']) }), 'malformed'],
  ])('with %s', (_, change, cause) => {
    const replica = new Replica()
    replica.expectRejected(change, cause)
    expect(replica.submit(signed())).toBeNull()
    expect(replica.kv.auth.user(APP)?.roles).toEqual(['app'])
  })

  it('with a past epoch or a replaced key', () => {
    const replica = new Replica()
    replica.replaceKeyOfN4()
    replica.expectRejected(signed(GRANT, { by: [1, 2, 4] }), 'the cluster is in epoch 1')
    replica.expectRejected(signed(GRANT, { by: [1, 2, 4], epoch: 1 }), 'of n4 is invalid')
    expect(replica.submit(signed(GRANT, { epoch: 1 }))).toBeNull()
  })

  it('when it is replayed', () => {
    const replica = new Replica()
    const add = signed([`user add ${APP}`])
    replica.submit(add)
    replica.expectRejected(add, 'change 1 was already applied')
    replica.expectRejected(signed(['auth disable']), 'number 1 was already used')
    expect(replica.submit(signed([`user delete ${APP}`], { number: 2 }))).toBeNull()
    replica.expectRejected(add, 'number 1 was already used')
  })

  it('when it precedes the snapshot', () => {
    const [replica, restored] = [new Replica(), new Replica()]
    replica.submit(signed())
    restored.machine.restore(replica.machine.snapshot())
    expect(restored.machine.fullHash()).toBe(replica.machine.fullHash())
    restored.expectRejected(signed(), 'change 1 was already applied')
  })

  it('before the upgrade is finished', () => {
    new Replica(OF_0_6_0).expectRejected(signed(), 'quorate upgrade finish')
  })

  it('in an entry of Raft', () => {
    const { machine, kv } = new Replica()
    machine.applyEntry({ index: 1, time: 1, requests: [requestOf(signed())] })
    expect(kv.auth.user(APP)).toBeNull()
  })
})

describe('a valid change', () => {
  it('reports success again when its request is retried', () => {
    const replica = new Replica()
    expect([replica.submit(signed(), 7), replica.submit(signed(), 7)]).toEqual([null, null])
    expect(replica.machine.nextChangeNumber).toBe(2)
  })

  it('that fails applies no command, and uses up its number', () => {
    const replica = new Replica()
    const before = replica.kv.hash()
    const change = signed([...GRANT, 'auth disable', 'role delete later'])
    expect(replica.submit(change)).toContain('command 5: etcdserver: role name not found')
    expect(replica.kv.hash()).toBe(before)
    expect(replica.run('role add later')).toBe(true)
    replica.expectRejected(change, 'change 1 failed')
  })

  it('cannot write keys', () => {
    const commands = [Uint8Array.of(CommandTag.PUT, 0x0a, 1, 97)]
    expect(new Replica().submit(signed([], { commands }))).toContain('command 1')
  })

  it('may delete the last root', () => {
    const replica = new Replica()
    const lines = ['role add root', 'role delete root', `user delete ${ROOT}`]
    expect(replica.submit(signed(lines))).toBeNull()
    expect(replica.kv.auth.capture()).toMatchObject({ enabled: true, users: [] })
  })

  it('replaces all users, whatever a thief has done since it was signed', () => {
    const replica = new Replica()
    const change = signed([...GRANT, 'alarm disarm'], { replacesUsers: true })
    const corrupt = AlarmRequest.encode({ action: 1, memberID: '1', alarm: 2 }).finish()
    const alarm = encodeCommand(CommandTag.ALARM, corrupt)
    for (const command of [...GRANT, `user grant-role ${APP} root`, 'auth disable', alarm])
      expect(replica.run(command)).toBe(true)
    expect(replica.submit(change)).toBeNull()
    expect(replica.kv.auth.capture()).toMatchObject({
      enabled: true,
      users: [{ name: APP, roles: ['app'] }],
    })
    expect(replica.kv.alarms).toEqual([])
    expect(replica.run('auth disable')).toBe(false)
  })

  it('finishes an upgrade although its submitter is not a user', () => {
    const replica = new Replica(
      featureSet([...SUPPORTED_FEATURES].filter((one) => one !== 'restingLeases')),
    )
    expect(replica.submit(signed(['upgrade finish restingLeases']))).toBeNull()
    expect(replica.machine.features).toEqual(SUPPORTED_FEATURES)
  })
})

describe('the role quorate:backup', () => {
  const grant = `user grant-role ${APP} quorate:backup`

  it('permits backups, but no change of users', () => {
    const replica = new Replica()
    replica.submit(signed())
    expect(replica.run(BACKUP, APP_KEY)).toBe(false)
    expect([replica.run(grant), replica.run('role add quorate:backup')]).toEqual([true, false])
    expect([replica.run(BACKUP, APP_KEY), replica.run('role add x', APP_KEY)]).toEqual([
      true,
      false,
    ])
  })

  it('is not gained by the upgrade', () => {
    const replica = new Replica()
    const lines = [`user add ${APP}`, grant, 'role add quorate:backup', grant]
    expect(lines.map((line) => replica.run(line, ROOT_KEY, OF_0_6_0))).toEqual([
      true,
      false,
      true,
      true,
    ])
    expect(replica.run(BACKUP, APP_KEY)).toBe(false)
    expect(replica.run('role delete quorate:backup')).toBe(true)
    expect(replica.run(BACKUP, APP_KEY)).toBe(false)
  })
})

describe('the encoding', () => {
  it('round-trips, and is that of no other cluster command', () => {
    const bytes = fc.uint8Array({ maxLength: 64 })
    const changes = fc.record({
      ...{ epoch: fc.nat(), number: fc.maxSafeNat(), replacesUsers: fc.boolean() },
      ...{ commands: fc.array(bytes), features: bytes },
      signatures: fc.array(fc.record({ signer: fc.string(), signature: bytes })),
    })
    fc.assert(
      fc.property(changes, fc.nat(), (change, cut) => {
        const command = encodeAdminChange(change)
        expect(decodeAdminChange(command)).toEqual(change)
        expect(decodeAdminChange(command.subarray(0, cut % command.length))).toBeNull()
        for (const decode of [decodeFeatures, decodeKeyChange, decodeVersion, decodeVote])
          expect(decode(command)).toBeNull()
      }),
    )
  })

  it.each([
    [1, ADMIN_CHANGE_BYTES_MAX - 16, true],
    [1, ADMIN_CHANGE_BYTES_MAX, false],
    [ADMIN_COMMANDS_MAX, 1, true],
    [ADMIN_COMMANDS_MAX + 1, 1, false],
  ])('of %i commands with %i bytes is well formed: %s', (length, bytes, expected) => {
    const commands = Array.from({ length }, () => new Uint8Array(bytes))
    expect(isWellFormed(requestOf(signed([], { commands })))).toBe(expected)
  })
})
