/** The methods of etcd's API that the client calls. */
import {
  AuthDefinition,
  ClusterDefinition,
  KVDefinition,
  LeaseDefinition,
  MaintenanceDefinition,
  WatchDefinition,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { QuorateDefinition } from '../../gen/quorate/v1/quorate.js'
import { streamMethod, unaryMethod } from '../../rpc/methods.js'

const { methods: kv } = KVDefinition
export const RANGE = unaryMethod(KVDefinition, kv.range)
export const RANGE_STREAM = streamMethod(KVDefinition, kv.rangeStream)
export const PUT = unaryMethod(KVDefinition, kv.put)
export const DELETE_RANGE = unaryMethod(KVDefinition, kv.deleteRange)
export const TXN = unaryMethod(KVDefinition, kv.txn)
export const COMPACT = unaryMethod(KVDefinition, kv.compact)

export const WATCH = streamMethod(WatchDefinition, WatchDefinition.methods.watch)

const { methods: lease } = LeaseDefinition
export const LEASE_GRANT = unaryMethod(LeaseDefinition, lease.leaseGrant)
export const LEASE_REVOKE = unaryMethod(LeaseDefinition, lease.leaseRevoke)
export const LEASE_KEEP_ALIVE = streamMethod(LeaseDefinition, lease.leaseKeepAlive)
export const LEASE_TIME_TO_LIVE = unaryMethod(LeaseDefinition, lease.leaseTimeToLive)
export const LEASE_LEASES = unaryMethod(LeaseDefinition, lease.leaseLeases)

const { methods: cluster } = ClusterDefinition
export const MEMBER_LIST = unaryMethod(ClusterDefinition, cluster.memberList)
export const MEMBER_ADD = unaryMethod(ClusterDefinition, cluster.memberAdd)
export const MEMBER_REMOVE = unaryMethod(ClusterDefinition, cluster.memberRemove)
export const MEMBER_UPDATE = unaryMethod(ClusterDefinition, cluster.memberUpdate)
export const MEMBER_PROMOTE = unaryMethod(ClusterDefinition, cluster.memberPromote)

const { methods: auth } = AuthDefinition
export const AUTHENTICATE = unaryMethod(AuthDefinition, auth.authenticate)
export const AUTH_ENABLE = unaryMethod(AuthDefinition, auth.authEnable)
export const AUTH_DISABLE = unaryMethod(AuthDefinition, auth.authDisable)
export const AUTH_STATUS = unaryMethod(AuthDefinition, auth.authStatus)
export const USER_ADD = unaryMethod(AuthDefinition, auth.userAdd)
export const USER_GET = unaryMethod(AuthDefinition, auth.userGet)
export const USER_LIST = unaryMethod(AuthDefinition, auth.userList)
export const USER_DELETE = unaryMethod(AuthDefinition, auth.userDelete)
export const USER_CHANGE_PASSWORD = unaryMethod(AuthDefinition, auth.userChangePassword)
export const USER_GRANT_ROLE = unaryMethod(AuthDefinition, auth.userGrantRole)
export const USER_REVOKE_ROLE = unaryMethod(AuthDefinition, auth.userRevokeRole)
export const ROLE_ADD = unaryMethod(AuthDefinition, auth.roleAdd)
export const ROLE_GET = unaryMethod(AuthDefinition, auth.roleGet)
export const ROLE_LIST = unaryMethod(AuthDefinition, auth.roleList)
export const ROLE_DELETE = unaryMethod(AuthDefinition, auth.roleDelete)
export const ROLE_GRANT_PERMISSION = unaryMethod(AuthDefinition, auth.roleGrantPermission)
export const ROLE_REVOKE_PERMISSION = unaryMethod(AuthDefinition, auth.roleRevokePermission)

const { methods: maintenance } = MaintenanceDefinition
export const ALARM = unaryMethod(MaintenanceDefinition, maintenance.alarm)
export const STATUS = unaryMethod(MaintenanceDefinition, maintenance.status)
export const HASH_KV = unaryMethod(MaintenanceDefinition, maintenance.hashKV)
export const DEFRAGMENT = unaryMethod(MaintenanceDefinition, maintenance.defragment)
export const MOVE_LEADER = unaryMethod(MaintenanceDefinition, maintenance.moveLeader)
export const SNAPSHOT = streamMethod(MaintenanceDefinition, maintenance.snapshot)
/** Quorate's extensions, which etcd does not have. */
export const NODE_STATUS = unaryMethod(QuorateDefinition, QuorateDefinition.methods.status)
export const REPORT_BACKUP = unaryMethod(QuorateDefinition, QuorateDefinition.methods.reportBackup)
