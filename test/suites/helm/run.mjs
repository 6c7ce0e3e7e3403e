// `npm run test:helm -- [--only NAME,...] [--jobs N] [--programs FOLDER]`: installs the chart and the
// manifests of deploy/ in Kubernetes 1.34, and follows docs/helm.md while a client writes. All is real but the kubelet:
// its stand-in runs pods as processes. Needs Linux, root, bubblewrap and nftables.
// `--jobs`: scenarios at a time. `--programs`: those of Kubernetes, helm and coredns, which micromamba otherwise
// installs.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { launch } from '../kubernetes/launch.mjs'
import { buildLastRelease } from '../upgrade/last-release.mjs'
import { SCENARIOS } from './scenarios/index.mjs'

const ALL = Object.keys(SCENARIOS)
const text = { type: 'string' }
const { values } = parseArgs({
  options: {
    only: text,
    jobs: { ...text, default: '3' },
    programs: text,
  },
})
const names = values.only?.split(',') ?? ALL
if (!names.every((name) => ALL.includes(name)) || !/^[1-9]\d?$/.test(values.jobs)) {
  console.error(`helm: --jobs takes a number, and --only some of ${ALL}`)
  process.exit(2)
}
launch('helm', {
  script: join(import.meta.dirname, 'main.mjs'),
  folder: values.programs,
  packages: { 'kubernetes-helm': ['helm'], coredns: ['coredns'] },
  commands: ['bwrap', 'nft', 'nsenter', 'setpriv', 'openssl'],
  args: (downloads) => [
    names.join(),
    values.jobs,
    // The Node of the image.
    execFileSync('npx', ['--yes', 'node@24', '--print', 'process.execPath'], {
      encoding: 'utf8',
    }).trim(),
    ...(names.some((name) => name.startsWith('released')) ? [buildLastRelease(downloads)] : []),
  ],
})
