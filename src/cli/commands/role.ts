/** `role`: etcdctl's verbs and output. */

import { equalBytes } from '../../base/bytes.js'
import { prefixEnd } from '../../client/kv.js'
import { type Permission, Permission_Type } from '../../gen/etcd/api/authpb/auth.js'
import { writeChange } from '../format/etcd/change.js'
import { base64, headerFields } from '../format/etcd/json.js'
import { omitEmpty, type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { print } from '../output.js'
import { permissionRange, permissionType, type RangeFlags } from '../parse/user.js'
import { type ClientFlags, withEtcd } from '../session.js'

type Flags = ClientFlags & WriteOutFlag

export async function add(name: string, flags: Flags): Promise<void> {
  const changed = await withEtcd(flags, (client) => client.roleAdd(name))
  writeChange(flags, changed, `Role ${name} created`)
}

export async function remove(name: string, flags: Flags): Promise<void> {
  const changed = await withEtcd(flags, (client) => client.roleDelete(name))
  writeChange(flags, changed, `Role ${name} deleted`)
}

export async function get(name: string, flags: Flags): Promise<void> {
  const { header, perm } = await withEtcd(flags, (client) => client.roleGet(name))
  writeOut(flags, {
    simple: () => {
      print(`Role ${name}`)
      for (const line of permissionLines(perm)) print(line)
    },
    json: () => ({
      header: headerFields(header),
      ...omitEmpty({
        perm: perm.map(({ permType, key, rangeEnd }) =>
          omitEmpty({ permType, key: base64(key), range_end: base64(rangeEnd) }),
        ),
      }),
    }),
  })
}

export async function list(flags: Flags): Promise<void> {
  const { header, roles } = await withEtcd(flags, (client) => client.roleList())
  writeOut(flags, {
    simple: () => {
      for (const name of roles) print(name)
    },
    json: () => ({ header: headerFields(header), ...omitEmpty({ roles }) }),
  })
}

export async function grantPermission(
  [name, type, key, end]: readonly [string, string, string, string | undefined],
  flags: Flags & RangeFlags,
): Promise<void> {
  const permission = { permType: permissionType(type), ...permissionRange(key, end, flags) }
  const changed = await withEtcd(flags, (client) => client.roleGrantPermission(name, permission))
  writeChange(flags, changed, `Role ${name} updated`)
}

export async function revokePermission(
  [name, key, end]: readonly [string, string, string | undefined],
  flags: Flags & RangeFlags,
): Promise<void> {
  const range = permissionRange(key, end, flags)
  const changed = await withEtcd(flags, (client) => client.roleRevokePermission(name, range))
  const what = range.rangeEnd.length === 0 ? 'key' : 'range'
  writeChange(
    flags,
    changed,
    `Permission of ${what} ${rangeText(range)} is revoked from role ${name}`,
  )
}

type Range = Pick<Permission, 'key' | 'rangeEnd'>

export function permissionLines(permissions: readonly Permission[]): string[] {
  const not = (type: Permission_Type) =>
    permissions.filter(({ permType }) => permType !== type).map(lineOf)
  return ['KV Read:', ...not(Permission_Type.WRITE), 'KV Write:', ...not(Permission_Type.READ)]
}

function lineOf(range: Range): string {
  const { key, rangeEnd } = range
  const isPrefix = rangeEnd.length > 0 && equalBytes(prefixEnd(key), rangeEnd)
  return `\t${rangeText(range)}${isPrefix ? ` (prefix ${Buffer.from(key).toString()})` : ''}`
}

/** Formats a key range like etcdctl, which omits the closing bracket of an open-ended range. */
export function rangeText({ key, rangeEnd }: Range): string {
  const from = Buffer.from(key).toString()
  if (rangeEnd.length === 0) return from
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0
  return isOpen ? `[${from}, <open ended>` : `[${from}, ${Buffer.from(rangeEnd).toString()})`
}
