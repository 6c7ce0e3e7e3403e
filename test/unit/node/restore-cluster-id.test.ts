import { expect, it } from 'vitest'
import { requireNewClusterId } from '../../../src/node/restore/restore.js'

it('a PBFT restore under the old cluster id is rejected, with the advice to keep the client keys', () => {
  const owner = { clusterId: 'old', protocol: 'pbft' } as Parameters<typeof requireNewClusterId>[1]
  expect(() => requireNewClusterId('old', owner)).toThrow('keep the client keys')
})
