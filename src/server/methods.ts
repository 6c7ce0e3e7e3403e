/**
 * The admission rules of each method and HTTP route of the client port. A missing rule does not
 * compile.
 */
import { present } from '../base/assert.js'
import { INCIDENTS_ROLE } from '../machine/auth/rights.js'
import {
  etcdAuth,
  etcdCluster,
  etcdElection,
  etcdKv,
  etcdLease,
  etcdLock,
  etcdMaintenance,
  etcdWatch,
} from '../rpc/etcd-services.js'
import { faultInjection, incidents, quorate } from '../rpc/services.js'

export interface MethodRules {
  /**
   * What the caller needs if authentication is enabled. With `rights`, the handler checks the
   * permissions for each command or watch.
   */
  readonly needs: 'nothing' | 'rights' | 'user' | 'root'
  /** Over PBFT, a built-in role that suffices in place of `root`. */
  readonly role?: string
  /** A learner serves this method, as in etcd. It rejects others, so that clients use a voter. */
  readonly atLearner?: true
  /** The method is served from the member's own state, without waiting for a leader. */
  readonly isOwn?: true
  /** A serializable request of this method is served by learners too, and without a leader. */
  readonly maySerialize?: true
  /** A stream of this method needs a leader only to start, and continues without one. */
  readonly outlastsLeader?: true
  /** A stream of this method sends later changes, so it ends when its user loses access. */
  readonly sendsChanges?: true
  /** The method changes users, roles or members, and is audited. */
  readonly isChange?: true
  /**
   * PBFT requires no call signature: the payload is already signed, or the method reveals the
   * protocol.
   */
  readonly isSigned?: true
}

const OPEN = { needs: 'nothing' } as const
const RIGHTS = { needs: 'rights' } as const
const SENDS_CHANGES = { ...RIGHTS, sendsChanges: true } as const
const ROOT = { needs: 'root' } as const
const RECORDINGS = { ...ROOT, role: INCIDENTS_ROLE } as const
const CHANGES_USERS = { needs: 'rights', isChange: true } as const
const CHANGES_MEMBERS = { needs: 'root', isChange: true } as const

function rows<S extends Record<string, { readonly path: string }>>(
  service: S,
  rules: Readonly<Record<keyof S, MethodRules>>,
): [string, MethodRules][] {
  return Object.entries(service).map(([name, { path }]) => [path, present(rules[name])])
}

export const RULES: ReadonlyMap<string, MethodRules> = new Map([
  ...rows(etcdKv, {
    range: { ...RIGHTS, maySerialize: true },
    rangeStream: { ...RIGHTS, outlastsLeader: true },
    put: RIGHTS,
    deleteRange: RIGHTS,
    txn: RIGHTS,
    compact: RIGHTS,
  }),
  ...rows(etcdWatch, { watch: SENDS_CHANGES }),
  ...rows(etcdLease, {
    leaseGrant: RIGHTS,
    leaseRevoke: RIGHTS,
    leaseKeepAlive: RIGHTS,
    leaseTimeToLive: RIGHTS,
    leaseLeases: RIGHTS,
  }),
  ...rows(etcdLock, { lock: RIGHTS, unlock: RIGHTS }),
  ...rows(etcdElection, {
    campaign: RIGHTS,
    proclaim: RIGHTS,
    leader: RIGHTS,
    observe: SENDS_CHANGES,
    resign: RIGHTS,
  }),
  ...rows(etcdCluster, {
    memberList: { needs: 'user', isOwn: true },
    memberAdd: CHANGES_MEMBERS,
    memberRemove: CHANGES_MEMBERS,
    memberUpdate: CHANGES_MEMBERS,
    memberPromote: CHANGES_MEMBERS,
  }),
  ...rows(etcdAuth, {
    authenticate: OPEN,
    authStatus: OPEN,
    authEnable: CHANGES_USERS,
    authDisable: CHANGES_USERS,
    userGet: RIGHTS,
    userList: RIGHTS,
    userAdd: CHANGES_USERS,
    userDelete: CHANGES_USERS,
    userChangePassword: CHANGES_USERS,
    userGrantRole: CHANGES_USERS,
    userRevokeRole: CHANGES_USERS,
    roleGet: RIGHTS,
    roleList: RIGHTS,
    roleAdd: CHANGES_USERS,
    roleDelete: CHANGES_USERS,
    roleGrantPermission: CHANGES_USERS,
    roleRevokePermission: CHANGES_USERS,
  }),
  ...rows(etcdMaintenance, {
    alarm: RIGHTS,
    status: { needs: 'user', isOwn: true, atLearner: true },
    defragment: { ...ROOT, isOwn: true },
    hash: { ...ROOT, isOwn: true },
    hashKV: { ...ROOT, isOwn: true },
    snapshot: { ...ROOT, atLearner: true },
    moveLeader: ROOT,
    downgrade: ROOT,
  }),
  ...rows(quorate, {
    submitCommand: { ...RIGHTS, isSigned: true },
    submitCommands: { ...RIGHTS, isSigned: true },
    query: RIGHTS,
    status: { needs: 'user', isSigned: true },
    diagnose: OPEN,
    reportBackup: ROOT,
    confirmBackup: { ...RIGHTS, isSigned: true },
    transferLeadership: ROOT,
    replaceMember: CHANGES_MEMBERS,
    setJoinToken: ROOT,
    scale: CHANGES_MEMBERS,
  }),
  ...rows(incidents, {
    listIncidents: RECORDINGS,
    captureIncident: RECORDINGS,
    readIncident: RECORDINGS,
    startTrace: RECORDINGS,
    readTrace: RECORDINGS,
  }),
  ...rows(faultInjection, {
    setPartition: ROOT,
    setFaults: ROOT,
    getFaults: ROOT,
    setByzantine: ROOT,
  }),
])

/**
 * The rules of the HTTP routes, apart from the JSON gateway, which uses the gRPC methods' rules,
 * and the dashboard's static files. Here `rights` also requires that the user exists.
 */
export const HTTP_RULES = {
  '/version': OPEN,
  '/health': OPEN,
  '/livez': OPEN,
  '/readyz': OPEN,
  '/metrics': OPEN,
  '/dashboard/cluster': { needs: 'user', isSigned: true },
  '/dashboard/keys': RIGHTS,
  '/dashboard/changes': RIGHTS,
  '/dashboard/leases': RIGHTS,
  '/dashboard/tables': RIGHTS,
  '/dashboard/rows': RIGHTS,
  '/dashboard/row': RIGHTS,
  '/dashboard/jobs': RIGHTS,
  '/dashboard/save-row': RIGHTS,
  '/dashboard/retry-jobs': RIGHTS,
  '/dashboard/cancel-jobs': RIGHTS,
  '/dashboard/incidents': ROOT,
  '/dashboard/capture-incident': ROOT,
  '/dashboard/read-incident': ROOT,
  '/dashboard/trace': ROOT,
  '/dashboard/partition': ROOT,
  '/dashboard/faults': ROOT,
  '/dashboard/byzantine': ROOT,
  '/dashboard/lead': ROOT,
} as const satisfies Readonly<Record<string, MethodRules>>

export type HttpPath = keyof typeof HTTP_RULES

/** The HTTP routes that are served without authentication. */
export type OpenPath = {
  [Path in HttpPath]: (typeof HTTP_RULES)[Path] extends typeof OPEN ? Path : never
}[HttpPath]

export function isHttpPath(path: string): path is HttpPath {
  return Object.hasOwn(HTTP_RULES, path)
}
