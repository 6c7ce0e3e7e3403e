import { expect, it } from 'vitest'
import { discoverInDns, type Resolver } from '../../../../src/cli/serve/discovery/dns-records.js'

const VALUES = { 'discovery-srv': 'Example.test.' }
const ADDRESSES: Record<string, string[]> = {
  'b.example.test': ['10.0.0.2'],
  '10.0.0.2': ['10.0.0.2'],
}
const OWN = { host: '10.0.0.2', port: 2380 }

/** A text stands for the code of an error. */
function resolver(plain: string[] | string, secure: string[] | string = 'ENODATA'): Resolver {
  return {
    recordsOf: (name) => {
      const hosts = name === '_etcd-server-ssl._tcp.example.test' ? secure : plain
      if (typeof hosts === 'string')
        return Promise.reject(Object.assign(new Error(), { code: hosts }))
      return Promise.resolve(hosts.map((host) => ({ name: host, port: 2380 })))
    },
    addressesOf: (host) => Promise.resolve(ADDRESSES[host] ?? []),
    settings: () => Promise.resolve(''),
  }
}

it('names members after their hosts in any order, and finds this one by its address', async () => {
  expect(
    await discoverInDns(VALUES, [OWN], resolver(['B.example.test.'], ['a.example.test'])),
  ).toEqual({
    name: 'b',
    cluster: 'a=https://a.example.test:2380,b=http://b.example.test:2380',
  })
  const { name } = await discoverInDns(VALUES, [OWN], resolver(['b.example.test', 'b.other.test']))
  expect(name).toBe('b.example.test-2380')
})

it.each([
  ['a resolver that fails for one name', resolver(['b.example.test'], 'ESERVFAIL'), /ESERVFAIL/],
  ['records without this node', resolver(['a.example.test']), /expected exactly one/],
  ['records with another scheme', resolver('ENOTFOUND', ['b.example.test']), /https:\/\/b/],
  ['a host of another domain', resolver(['b.example.test'], ['notexample.test']), /is not in/],
])('rejects %s', async (_, dns, message) => {
  const values = { ...VALUES, 'peer-cert-file': 'c.crt' }
  await expect(discoverInDns(values, [OWN], dns)).rejects.toThrow(message)
})

it.each([
  ['example', 'search other test', ['example', 'example.other', 'example.test']],
  ['example', 'search other\ndomain test.\noptions rotate ndots:3', ['example.test']],
  ['example.test', 'search other\noptions ndots:5', ['example.test.other', 'example.test']],
  ['example.test.', 'search other\noptions ndots:5', ['example.test']],
])('searches for %s with %j', async (domain, settings, expected) => {
  const asked = new Set<string>()
  const [known, failing] = [resolver(['b.example.test']), resolver('ESERVFAIL')]
  const recordsOf = (name: string) => {
    asked.add(name.replace(/.*_tcp\./, ''))
    return (name.endsWith('_tcp.example.test') ? known : failing).recordsOf(name)
  }
  const dns = { ...known, recordsOf, settings: () => Promise.resolve(settings) }
  expect((await discoverInDns({ 'discovery-srv': domain }, [OWN], dns)).name).toBe('b')
  expect([...asked]).toEqual(expected)
})
