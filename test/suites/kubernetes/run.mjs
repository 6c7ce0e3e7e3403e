// `npm run test:kubernetes -- [--programs FOLDER] [--only TEXT]`: a control plane of Kubernetes 1.34 keeps its objects
// in three members, which get the certificates and flags that kubeadm writes for etcd. There are no kubelets and no
// containers: what kubeadm's manifests describe runs as processes, on machines that are network namespaces. Needs Linux
// and root, and micromamba unless FOLDER has Kubernetes' programs. `--only`: the checks whose names contain TEXT.
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { launch } from './launch.mjs'

const { values } = parseArgs({
  options: { programs: { type: 'string' }, only: { type: 'string', default: '' } },
})
launch('kubernetes', {
  script: join(import.meta.dirname, 'scenario.mjs'),
  folder: values.programs,
  args: () => [values.only],
})
