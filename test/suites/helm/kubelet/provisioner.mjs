// Gives each claim a folder as its volume. The controller manager binds the two.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'

export function provisionVolumes(api, scratch) {
  const provisioned = new Set()
  api.follow('/api/v1/persistentvolumeclaims', async ({ metadata, spec }) => {
    const { namespace, name, uid } = metadata
    if (provisioned.has(uid)) return
    const path = join(scratch, namespace, 'volumes', `${name}-${uid}`)
    format(path)
    await api.create('/api/v1/persistentvolumes', {
      metadata: { name: `pvc-${uid}` },
      spec: {
        accessModes: spec.accessModes,
        capacity: spec.resources.requests,
        storageClassName: spec.storageClassName,
        claimRef: { namespace, name, uid },
        hostPath: { path },
      },
    })
    provisioned.add(uid)
  })
}

/** Like a new ext4 file system, the folder belongs to root and is not empty. */
function format(path) {
  mkdirSync(path, { recursive: true, mode: 0o755 })
  mkdirSync(join(path, 'lost+found'), { recursive: true, mode: 0o700 })
}

export async function folderOfClaim(api, namespace, name) {
  const claim = await api.get(`/api/v1/namespaces/${namespace}/persistentvolumeclaims/${name}`)
  const { spec } = await api.get(`/api/v1/persistentvolumes/${claim.spec.volumeName}`)
  return {
    path: spec.hostPath.path,
    isShared: spec.accessModes.some((mode) => mode.endsWith('Many')),
  }
}
