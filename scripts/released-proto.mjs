// Fails if proto/ breaks the clients or peers of the last release, by the rules in proto/buf.yaml. It compares with the
// image that test/released/write.mjs recorded, so it needs neither git nor a network.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'

const ROOT = resolve(import.meta.dirname, '..')
const RELEASED = join(ROOT, 'test/released')

const last = readdirSync(RELEASED)
  .filter((name) => /^[0-9.]+$/.test(name))
  .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
  .at(-1)
const image = brotliDecompressSync(readFileSync(join(RELEASED, last, 'proto.json.br')))
const buf = join(ROOT, 'node_modules/@bufbuild/buf/bin/buf')
const args = [buf, 'breaking', 'proto', '--against', '-#format=json']
const { status } = spawnSync(process.execPath, args, {
  cwd: ROOT,
  input: image,
  stdio: ['pipe', 'inherit', 'inherit'],
})
console.log(`buf breaking against ${last}: ${status === 0 ? 'passed' : 'failed'}`)
process.exit(status ?? 1)
