// `node scripts/install.mjs PACKAGE...`: installs those of these Debian packages that are missing, through sudo unless
// it runs as root. A suite whose tool cannot be installed fails; it is not skipped.
import { spawnSync } from 'node:child_process'
import { onPath } from './on-path.mjs'

/** A program or file that shows that a package is installed, where it differs from the package's name. */
const PROOFS = {
  bubblewrap: 'bwrap',
  'etcd-client': 'etcdctl',
  'etcd-server': 'etcd',
  'fiu-utils': 'fiu-run',
  'golang-etcd-server-dev': '/usr/share/gocode/src/go.etcd.io/etcd/tests/e2e',
  'golang-go': 'go',
  haproxy: '/usr/sbin/haproxy',
  iproute2: 'ip',
  'libatomic1-arm64-cross': '/usr/aarch64-linux-gnu/lib/libatomic.so.1',
  'libstdc++6-arm64-cross': '/usr/aarch64-linux-gnu/lib/libstdc++.so.6',
  'libnginx-mod-stream': '/usr/lib/nginx/modules/ngx_stream_module.so',
  nftables: 'nft',
  'nginx-light': '/usr/sbin/nginx',
  'nghttp2-client': 'h2load',
  postgresql: 'pg_ctlcluster',
  prometheus: 'promtool',
  'protobuf-compiler': 'protoc',
  'python3-etcd': '/usr/lib/python3/dist-packages/etcd/__init__.py',
  'python3-grpcio': '/usr/lib/python3/dist-packages/grpc/__init__.py',
  'python3-protobuf': '/usr/lib/python3/dist-packages/google/protobuf/message.py',
  'qemu-user': 'qemu-aarch64',
  systemd: 'systemctl',
  wine64: '/usr/lib/wine/wine64',
}

const missing = process.argv.slice(2).filter((name) => onPath(PROOFS[name] ?? name) === undefined)
if (missing.length > 0) {
  console.log(`installing ${missing.join(' ')}`)
  apt('update')
  apt('install', '--no-install-recommends', ...missing)
}

function apt(...words) {
  const [program, ...args] = [
    ...(process.getuid?.() === 0 ? [] : ['sudo']),
    // Otherwise systemd starts the packaged etcd, which takes the ports of `npm start`.
    ...['env', 'SYSTEMD_OFFLINE=1', 'DEBIAN_FRONTEND=noninteractive'],
    ...['apt-get', '-qy', '-o', 'DPkg::Lock::Timeout=300', ...words],
  ]
  if (spawnSync(program, args, { stdio: 'inherit' }).status === 0) return
  console.error(`cannot install ${missing.join(' ')}: that needs apt-get, and root or sudo`)
  process.exit(1)
}
