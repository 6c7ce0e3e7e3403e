/** The events that a long-running procedure lives through, as the manual describes them. */
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { chance, nextInt, pick, type RandomState, shuffled } from '../../../src/base/random.js'
import { FIRST_EPOCH } from '../../../src/consensus/ids.js'
import { keyChangeBytes } from '../../../src/consensus/key-change.js'
import { readClusterFile, withKeyChange } from '../../../src/crypto/cluster-file.js'
import { clusterIdOf } from '../../../src/crypto/cluster-id.js'
import { generateKey, readKeyFile } from '../../../src/crypto/key-file.js'
import { quorate } from '../../process/support/cluster.js'
import type { Place } from './case.js'
import { createPki } from './pki.js'
import { ROOT, type Scene } from './scene.js'
import { type Cut, type Restore, sleep, until } from './site.js'

/** The steps of one event, in the order in which they run. */
export interface Steps {
  /** The details that the seed has chosen. */
  readonly details: string
  /** True if the event leaves the application with an invalid password. */
  readonly locksOut?: boolean
  beforeCluster?(): unknown
  beforeProcedures?(): Promise<unknown>
  afterProcedures?(): Promise<unknown>
  happen(changes: Changes): Promise<void>
}

/** The changes that the procedures wait for. */
interface Changes {
  /** Call this once the cluster has lost its earlier writes, before it accepts new ones. */
  forget(): void
  make(): Promise<unknown>
}

export interface Event {
  /** Whether the event may end a watch, a live query or a worker. */
  readonly mayEnd?: true
  readonly needsProcesses?: true
  appliesTo?(place: Place): boolean
  draw(scene: Scene, random: RandomState): Steps
}

const FIRST_TOKEN = 'quorate-cluster'
/** More revisions than a case writes before its clients have reconnected. */
const LOST_REVISIONS = 200

export const EVENTS: Readonly<Record<string, Event>> = {
  'a restore': {
    mayEnd: true,
    // An application with its own node has to stop for a restore.
    appliesTo: ({ way }) => way.home === 'server',
    draw(scene, random) {
      const keepsToken = scene.protocol === 'raft' && chance(random, 0.3)
      const bumpRevision = chance(random, 0.3) ? pick(random, [0, 1_000_000]) : undefined
      const raises = bumpRevision !== 0
      // PBFT rejects the backup's own token. A second restore of one file keeps the cluster id too.
      const isRepeated = raises && chance(random, 0.3)
      // Without a raise, only a new Raft cluster id or a lower revision reveals a restore to a watch.
      const hasNewRaftId = scene.protocol === 'raft' && !keepsToken
      const mayOvertake = raises || hasNewRaftId || scene.way.api === 'tables'
      const overtakes = mayOvertake && chance(random, 0.3)
      const isEarly = chance(random, 0.3)
      let backup: Restore
      const save = async () => {
        backup = await scene.site.backup!('n1')
      }
      return {
        details: JSON.stringify({ keepsToken, bumpRevision, isRepeated, overtakes, isEarly }),
        async beforeProcedures() {
          await save()
          if (isRepeated) await restore(scene, backup, { keepsToken, bumpRevision })
        },
        async afterProcedures() {
          if (!isEarly && !isRepeated) await save()
          await writeOtherKeys(scene, LOST_REVISIONS)
        },
        async happen(changes) {
          await restore(scene, backup, { keepsToken, bumpRevision, onDataLoss: changes.forget })
          await changes.make()
          if (overtakes) await writeOtherKeys(scene, 2 * LOST_REVISIONS)
        },
      }
    },
  },

  'a replaced member': {
    draw(scene, random) {
      const names = someOf(scene.servers, random)
      return {
        details: names.join(),
        async happen() {
          for (const name of names) await replaceMember(scene, name)
        },
      }
    },
  },

  'a new password': {
    mayEnd: true,
    appliesTo: ({ protocol }) => protocol === 'raft',
    draw(scene, random) {
      const user = { name: 'app', password: 'first' }
      // Setting the same password also discards the user's tokens.
      const password = pick(random, [user.password, 'second'])
      const restarts = chance(random, 0.7)
      return {
        details: JSON.stringify({ password, restarts }),
        locksOut: password !== user.password && scene.way.home === 'server',
        beforeCluster() {
          scene.login = { user }
        },
        beforeProcedures: () =>
          scene.asOtherApplication(async (etcd) => {
            for (const { name, password } of [ROOT, user]) {
              await etcd.userAdd(name, password)
              await etcd.userGrantRole(name, 'root')
            }
            await etcd.authEnable()
          }),
        async happen() {
          await scene.asOtherApplication((etcd) => etcd.userChangePassword(user.name, password))
          if (restarts) await restartServers(scene)
        },
      }
    },
  },

  'a renewed certificate': {
    needsProcesses: true,
    draw(scene, random) {
      // With a new authority, a process that keeps its old files cannot connect.
      const hasNewAuthority = chance(random, 0.5)
      return {
        details: JSON.stringify({ hasNewAuthority }),
        beforeCluster() {
          scene.hasTls = true
        },
        async happen() {
          if (hasNewAuthority) await replaceAuthority(scene)
          else expect((await quorate(['pki', 'renew', '--dir', scene.file('')])).code).toBe(0)
          // Only new connections use the new files.
          await restartServers(scene)
        },
      }
    },
  },

  'a one-way cut': {
    draw(scene, random) {
      const { site } = scene
      const members = [...scene.others, scene.home]
      const cut: Cut = {
        direction: pick(random, ['in', 'out']),
        links: scene.way.home === 'server' ? pick(random, ['peers', 'clients', 'all']) : 'peers',
      }
      const ms = site.isSimulated ? pick(random, [2_000, 8_000, 20_000]) : 3_000
      const names = someOf(members, random)
      // An application can do without any one server, but not without its own node.
      const lasts = scene.servers.includes(names.at(-1)!) && chance(random, 0.5)
      return {
        details: JSON.stringify({ names, ...cut, ms, lasts }),
        beforeCluster: () => site.relayPeers?.(members),
        async happen() {
          for (const name of names) {
            const heal = site.cut(name, cut)
            await sleep(ms)
            if (!lasts || name !== names.at(-1)) heal()
          }
        },
      }
    },
  },

  'a dead connection': {
    draw(scene, random) {
      const members = [...scene.others, scene.home]
      const isRemote = scene.way.home === 'server'
      const names = someOf(isRemote ? [...members, 'program', 'gateway'] : members, random)
      return {
        details: names.join(),
        beforeCluster: () => scene.site.relayPeers?.(members),
        async happen() {
          for (const name of names) scene.site.dropConnections(name)
        },
      }
    },
  },
}

/** Returns at least one of the items, in a random order. */
function someOf<T>(items: readonly T[], random: RandomState): T[] {
  return shuffled(random, items).slice(0, nextInt(random, 1, items.length))
}

/** Advances the revision, without a change that concerns a procedure. */
export function writeOtherKeys(scene: Scene, count: number): Promise<void> {
  const write = () =>
    scene.asOtherApplication((etcd) =>
      Promise.all(Array.from({ length: count }, () => etcd.put('other', ''))),
    )
  return until('writes of other keys', write)
}

/** Restores all members from one backup, and restarts the gateways with the new cluster file. */
export async function restore(
  scene: Scene,
  backup: Restore,
  how: {
    readonly keepsToken: boolean
    readonly bumpRevision?: number | undefined
    onDataLoss?(): void
  },
): Promise<void> {
  const { site, protocol, servers: members } = scene
  const token = how.keepsToken ? FIRST_TOKEN : 'restored'
  const gateways = [...scene.gateways.keys()]
  for (const name of members) await site.kill(name)
  for (const name of gateways) await site.stopGateway(name)

  const path = scene.file('cluster.json')
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), token }))
  const genesis = protocol === 'pbft' ? readClusterFile(path).genesis : undefined
  for (const nodeId of members) {
    site.wipe(nodeId)
    const owner = { clusterId: clusterIdOf(token, members), nodeId, protocol, genesis }
    await backup({ dataDir: site.seat(nodeId).dataDir, members, owner }, how.bumpRevision)
  }
  how.onDataLoss?.()

  if (protocol === 'raft') scene.settings = { flags: { initialClusterToken: token } }
  for (const name of members) scene.serve(name)
  scene.gateways.clear()
  for (const name of gateways) await scene.throughGateway(name)
  await scene.untilReady(members)
}

/** Replaces a server that has lost its disk. Its successor has the same address. */
async function replaceMember(scene: Scene, name: string): Promise<void> {
  const { site } = scene
  await site.kill(name)
  site.wipe(name)
  if (scene.protocol === 'pbft') await replaceKey(scene, name)
  else {
    const peerUrls = [`http://${site.seat(name).peer}`]
    await scene.operate(({ client }) =>
      until(`the replacement of ${name}`, () => client.replaceMember(name, peerUrls)),
    )
  }
  scene.serve(name, scene.protocol === 'raft' ? { initialClusterState: 'existing' } : {})
  await scene.untilReady([name])
}

async function replaceKey(scene: Scene, replica: string): Promise<void> {
  const path = scene.file('cluster.json')
  const { clusterId, replicas, changes = [] } = readClusterFile(path)
  const keyOf = (name: string) => readKeyFile(scene.file(`${name}.key`))
  const { pem, publicKey } = generateKey()
  const epoch = changes.length + FIRST_EPOCH + 1
  const body = { epoch, replica, formerKey: keyOf(replica).publicKey, publicKey }
  const signatures = replicas
    .filter(({ name }) => name !== replica)
    .map(({ name }) => ({
      signer: name,
      signature: keyOf(name).sign(keyChangeBytes(clusterId, body)),
    }))
  const change = { ...body, signatures }
  await scene.operate(({ client }) => client.changeKey(change, { timeoutMs: 60_000 }))
  writeFileSync(scene.file(`${replica}.key`), pem)
  writeFileSync(path, withKeyChange(readFileSync(path, 'utf8'), change))
}

async function replaceAuthority(scene: Scene): Promise<void> {
  await createPki(scene.file('new'))
  for (const name of readdirSync(scene.file('new')))
    if (/\.crt$|\.tls\.key$/.test(name)) cpSync(scene.file(`new/${name}`), scene.file(name))
}

async function restartServers(scene: Scene): Promise<void> {
  for (const name of scene.servers) {
    await scene.site.kill(name)
    scene.serve(name)
    await scene.untilReady([name])
  }
}
