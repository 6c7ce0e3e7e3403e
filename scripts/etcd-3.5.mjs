// `node scripts/etcd-3.5.mjs`: prints a folder with etcd, etcdctl and etcdutl 3.5.16. They are Debian 13's packages,
// from the mirror that apt uses here, and are unpacked once into node_modules/.cache. The installed etcd stays.
// On another system, PROGRAMS_OF_ETCD_3_5 names such a folder.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { unpackDebian13 } from './debian-13.mjs'

const VERSION = '3.5.16'
const CACHE = join(import.meta.dirname, '../node_modules/.cache')

const given = process.env.PROGRAMS_OF_ETCD_3_5
const folder = given ? resolve(given) : join(CACHE, `etcd-${VERSION}`)
try {
  if (!given && !existsSync(folder))
    unpackDebian13(['etcd-server', 'etcd-client'], 'usr/bin', folder)
  const [found] = String(execFileSync(join(folder, 'etcd'), ['--version'])).split('\n')
  if (!found.endsWith(` ${VERSION}`)) throw new Error(`${folder} has ${found}`)
  console.log(folder)
} catch (error) {
  console.error(`cannot get etcd ${VERSION}: ${error.message}`)
  console.error('PROGRAMS_OF_ETCD_3_5 can name a folder with its programs')
  process.exit(1)
}
