/** The Alarm command: raises, clears and lists alarms as etcd does. */

import { equalBytes } from '../../base/bytes.js'
import { type AlarmRequest, AlarmResponse, AlarmType } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { ALARMS_MAX, type Alarm } from './alarms.js'
import { CommandTag } from './commands.js'
import { KV_ERRORS } from './errors.js'
import { encodeError, encodeMessage } from './replies.js'
import type { Store } from './store.js'

const ACTIVATE = 1
const DEACTIVATE = 2
const ACTION_FIELD = 0x08

/**
 * A command that asks every node to take a snapshot. It activates the alarm type NONE, which
 * requires root and raises no alarm in any release.
 */
export const ASK_FOR_SNAPSHOT: Uint8Array = Uint8Array.of(CommandTag.ALARM, ACTION_FIELD, ACTIVATE)

/** Deactivates the alarm type NONE. In a quorum-signed admin change, this clears all alarms. */
export const DISARM_ALL: Uint8Array = Uint8Array.of(CommandTag.ALARM, ACTION_FIELD, DEACTIVATE)

export function isDisarmAll(command: Uint8Array): boolean {
  return equalBytes(command, DISARM_ALL)
}

export function runAlarm(store: Store, request: AlarmRequest, index: number): Uint8Array {
  const { alarms } = store
  const one: Alarm = { memberID: request.memberID, alarm: request.alarm }
  // Enums of proto3 are open, so any number may arrive.
  const action: number = request.action
  switch (action) {
    case ACTIVATE:
      // Activating type NONE raises no alarm. It only requests a snapshot.
      if (one.alarm === AlarmType.NONE) {
        store.space.snapshotAsked = { index, compactRevision: store.compactRevision }
        return reply(store, [])
      }
      if (alarms.size >= ALARMS_MAX && !alarms.has(one)) return encodeError(KV_ERRORS.tooManyAlarms)
      alarms.add(one)
      return reply(store, [one])
    case DEACTIVATE: {
      const was = alarms.has(one)
      alarms.remove(one)
      return reply(store, was ? [one] : [])
    }
    default:
      return reply(store, alarms.list(request.alarm))
  }
}

export function isAlarmQuery(request: AlarmRequest): boolean {
  const action: number = request.action
  return action !== ACTIVATE && action !== DEACTIVATE
}

function reply(store: Store, alarms: readonly Alarm[]): Uint8Array {
  const header = {
    clusterId: '0',
    memberId: '0',
    revision: store.visibleRevision,
    raftTerm: 0,
  }
  return encodeMessage(AlarmResponse, {
    header,
    alarms: alarms.map(({ memberID, alarm }) => ({ memberID, alarm })),
  })
}
