// Fails if proto/ breaks the clients or peers of the last release, by the rules in proto/buf.yaml. It compares with the
// image that test/released/write.mjs recorded, so it needs neither git nor a network.
import { spawnSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { LAST_RELEASE, sampleOf } from '../test/released/samples.mjs'

const ROOT = resolve(import.meta.dirname, '..')

const buf = join(ROOT, 'node_modules/@bufbuild/buf/bin/buf')
const args = [buf, 'breaking', 'proto', '--against', '-#format=json']
const { status } = spawnSync(process.execPath, args, {
  cwd: ROOT,
  input: JSON.stringify(sampleOf(LAST_RELEASE, 'proto')),
  stdio: ['pipe', 'inherit', 'inherit'],
})
console.log(`buf breaking against ${LAST_RELEASE}: ${status === 0 ? 'passed' : 'failed'}`)
process.exit(status ?? 1)
