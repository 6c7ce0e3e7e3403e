// The volumes of a pod as folders, with the owners and modes that a kubelet gives them.
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { dataOf, fieldOf } from './environment.mjs'
import { folderOfClaim } from './provisioner.mjs'

const SETGID = 0o2000

/** Returns `{ path, readOnly }` by name. `attach` is called for a volume that only one node can have at a time. */
export async function mountVolumes(api, pod, folder, attach) {
  const { fsGroup, fsGroupChangePolicy } = pod.spec.securityContext
  const mounted = {}
  for (const { name, ...source } of pod.spec.volumes ?? []) {
    const { persistentVolumeClaim: claim, emptyDir } = source
    const own = join(folder, name)
    if (claim) {
      const { path, isShared } = await folderOfClaim(api, pod.metadata.namespace, claim.claimName)
      if (!isShared) attach(path)
      const skips = fsGroupChangePolicy === 'OnRootMismatch' && belongsTo(path, fsGroup)
      if (!claim.readOnly && !skips) giveTo(path, fsGroup, 0o660)
      mounted[name] = { path, readOnly: claim.readOnly }
    } else {
      rmSync(own, { recursive: true, force: true })
      mkdirSync(own, { recursive: true })
      chmodSync(own, 0o777)
      if (!emptyDir) await project(api, pod, source, own)
      giveTo(own, fsGroup, emptyDir ? 0o660 : 0o440)
      mounted[name] = { path: own, readOnly: !emptyDir }
    }
  }
  return mounted
}

/** As in Kubernetes, the names in the volume are links into `..data`. */
async function project(api, pod, source, folder) {
  const [{ defaultMode, sources = [source] }] = Object.values(source)
  const data = join(folder, '..data')
  mkdirSync(data)
  for (const one of sources)
    for (const { path, content, mode = defaultMode } of await filesOf(api, pod, one)) {
      const file = join(data, path)
      mkdirSync(dirname(file), { recursive: true })
      writeFileSync(file, content)
      chmodSync(file, mode)
    }
  for (const name of readdirSync(data)) symlinkSync(join('..data', name), join(folder, name))
}

async function filesOf(api, pod, source) {
  const { secret, configMap, downwardAPI, serviceAccountToken } = source
  // No pod of these tests calls the API server.
  if (serviceAccountToken) return []
  if (downwardAPI)
    return downwardAPI.items.map((item) => ({ ...item, content: fieldOf(pod, item.fieldRef) }))
  if (!secret && !configMap) throw new Error(`the stand-in has no ${Object.keys(source)}`)
  const data = await dataOf(api, pod.metadata.namespace, source)
  const { optional, items = Object.keys(data).map((key) => ({ key, path: key })) } =
    secret ?? configMap
  const missing = items.find(({ key }) => !(key in data))
  if (missing && !optional) throw new Error(`no key ${missing.key} for ${JSON.stringify(source)}`)
  return items
    .filter(({ key }) => key in data)
    .map((item) => ({ ...item, content: data[item.key] }))
}

function belongsTo(path, group) {
  const { gid, mode } = lstatSync(path)
  const bits = SETGID | 0o770
  return gid === group && (mode & bits) === bits
}

/** What `fsGroup` does: also a file that its owner had kept private becomes readable by the group. */
function giveTo(path, group, bits) {
  const entry = lstatSync(path, { throwIfNoEntry: false })
  if (group === undefined || entry === undefined || entry.isSymbolicLink()) return
  chownSync(path, entry.uid, group)
  chmodSync(path, entry.mode | bits | (entry.isDirectory() ? SETGID | 0o110 : 0))
  if (entry.isDirectory())
    for (const name of readdirSync(path)) giveTo(join(path, name), group, bits)
}
