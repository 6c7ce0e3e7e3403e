/** What can be checked of the image, the Compose file and the manifest without running them. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { toServeConfig } from '../../../src/cli/serve/config.js'
import { merge, sourcesOf } from '../../../src/cli/serve/written.js'
import { allowedCallersOf } from '../../../src/node/ports/http.js'

interface Service {
  readonly build?: object
  readonly ports?: readonly string[]
  readonly environment: Readonly<Record<string, string | null>>
}

const read = (file: string) => readFileSync(file, 'utf8')
const image = `quorate:${JSON.parse(read('package.json')).version}`
const services = Object.entries<Service>(
  parse(read('deploy/compose.yaml'), { merge: true }).services,
)

it('builds the image once, with the version of the package, and never pulls it', () => {
  expect(read('deploy/Dockerfile')).toContain(`--tag ${image} `)
  expect(services.filter(([, { build }]) => build !== undefined)).toHaveLength(1)
  for (const [, service] of services) expect(service).toMatchObject({ image, pull_policy: 'never' })
})

it.each(services)('%s answers under its name, and compacts', (name, { environment }) => {
  const env = Object.entries(environment).filter(([, value]) => value !== null)
  const { node } = toServeConfig(
    merge(sourcesOf({}, String, Object.fromEntries(env) as NodeJS.ProcessEnv)),
  )
  expect(allowedCallersOf(node).hosts).toContain(name)
  expect(node.limits.autoCompaction).not.toBeNull()
})

it('publishes the ports of the Compose file only on loopback', () => {
  expect(services.flatMap(([, { ports = [] }]) => ports)).toEqual(['127.0.0.1:2379:2379'])
})

it('opens the port of the plain manifest only if its user accepts that', () => {
  const text = read('deploy/kubernetes.yaml')
  const objects = parseAllDocuments(text).map((document) => document.toJS())
  const [{ env }] = objects.find(({ kind }) => kind === 'StatefulSet').spec.template.spec.containers
  const { valueFrom } = env.find(({ name }: { name: string }) => name === 'QUORATE_INSECURE')
  expect(valueFrom).toEqual({ configMapKeyRef: { name: 'quorate-insecure', key: 'accept' } })
  expect(objects.map(({ metadata }) => metadata.name)).not.toContain('quorate-insecure')
  expect(text).toContain('kubectl create configmap quorate-insecure --from-literal=accept=true')
})
