import { expect, it } from 'vitest'
import { isSameUrls, sharesAddress } from '../../../src/node/directory/known.js'
import { hasUrl, isLoopback, isSameAddress, isWildcard } from '../../../src/node/host/addresses.js'

it.each([
  ['::1', '0::0001', true],
  ['2001:db8::a', '2001:0DB8:0:0:0:0:0:A', true],
  ['::ffff:10.0.0.1', '::ffff:a00:1', true],
  ['2001:db8::a', '2001:db8::a0', false],
  [':::', '::', false],
])('compares the IPv6 addresses %s and %s', (a, b, isSame) => {
  const [first, second] = [`https://[${a}]:2380`, `https://[${b}]:2380`]
  expect(isSameAddress({ host: a, port: 2380 }, { host: b, port: 2380 })).toBe(isSame)
  expect(isSameAddress({ host: a, port: 2380 }, { host: b, port: 2381 })).toBe(false)
  expect(hasUrl([first], second)).toBe(isSame)
  expect(isSameUrls([first], [second])).toBe(isSame)
  expect(sharesAddress([first], [second])).toBe(isSame)
})

it('recognizes the loopback and wildcard addresses in any spelling', () => {
  const hosts = ['0:0:0:0:0:0:0:1', '::0', '::2']
  expect(hosts.map(isLoopback)).toEqual([true, false, false])
  expect(hosts.map(isWildcard)).toEqual([false, true, false])
})
