/** Names of members and clients, with the hosts at which they are reached. */
import { describe, expect, it } from 'vitest'
import { parseHost, parseNamedHosts } from '../../../src/cli/parse/hosts.js'

describe('a host', () => {
  it.each([
    ['10.0.0.1', '10.0.0.1'],
    ['https://10.0.0.1:2380/', '10.0.0.1'],
    ['DB1.Example.com:2380', 'db1.example.com'],
    ['db1.example.com.', 'db1.example.com'],
    ['http://quorate_1', 'quorate_1'],
    ['*.quorate.svc', '*.quorate.svc'],
    ['bücher.example', 'xn--bcher-kva.example'],
    ['fd00::1', 'fd00::1'],
    ['https://[fd00::1]:2380', 'fd00::1'],
    ['[fe80::1%eth0]:2380', 'fe80::1'],
    ['fe80::1%eth0', 'fe80::1'],
  ])('is found in %s', (text, host) => {
    expect(parseHost(text)).toEqual({ value: host })
  })

  it.each(['', 'a b', 'x..y', '-x', '10.0.0.300', '1.2.3', '0.0.0.0', 'https://[::]:2380', 'a/b'])(
    'is not %j',
    (text) => expect(parseHost(text)).toHaveProperty('problem'),
  )
})

describe('names with hosts', () => {
  it('are read as --initial-cluster has them, with all hosts of a name', () => {
    const text = 'n1=https://10.0.0.1:2380, n1 = db1 ,n2=10.0.0.2,,n3,'
    expect(parseNamedHosts(text)).toEqual({
      value: [
        { name: 'n1', hosts: ['10.0.0.1', 'db1'] },
        { name: 'n2', hosts: ['10.0.0.2'] },
        { name: 'n3', hosts: [] },
      ],
    })
  })

  it.each(['n1,n1', 'n1,n1=a', 'n1=a,n1'])('appear once if no host is given: %s', (text) => {
    expect(parseNamedHosts(text)).toEqual({ problem: 'n1 is listed twice' })
  })
})
