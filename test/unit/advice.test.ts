/** On a bad day any data directory may be the last copy, so the advice is to move it away. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')
const DELETES =
  /\b(remove|delete|wipe|erase)\s+((the|its|their|this|that|all|each|old|data|\w+'s)\s+)*(director(y|ies)|volumes?|pvc|everything\s+but|`member`|\$\{\w*dataDir)|director(y|ies)\s+must\s+be\s+(removed|deleted)|rm\s+-rf?\s+\/var/gi
/** Deleting a claim whose volume is retained is how Kubernetes moves a directory away. */
const RETAINED = /"persistentVolumeReclaimPolicy":"Retain"}}'\n *kubectl delete pvc/g
const COMMENT = /^\s*(\/\/|\/?\*).*$/gm

it('no page or message advises to delete a data directory', () => {
  const files = ['docs', 'deploy', 'src', 'web'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true }).map((name) => join(folder, String(name))),
  )
  const found = ['README.md', 'SECURITY.md', ...files]
    .filter((file) => /\.(md|tsx?|yaml|service)$/.test(file))
    .flatMap((file) => {
      const text = readFileSync(join(ROOT, file), 'utf8')
      const shown = file.endsWith('.md') ? text.replace(RETAINED, '') : text.replace(COMMENT, '')
      return (shown.match(DELETES) ?? []).map((words) => `${file}: ${words}`)
    })
  expect(found).toEqual([])
})
