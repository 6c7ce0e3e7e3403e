import fc from 'fast-check'
import { expect, it } from 'vitest'
import { AuthStore } from '../../../../src/machine/auth/auth-store.js'
import { wasAuthNeverEnabled } from '../../../../src/server/etcd/users/first-users.js'

const user = (name: string) => ({ name, passwordHash: 'hash', noPassword: false })
const RANGE = { key: 'a', end: '' }

const STEPS = {
  'add root': (auth) => auth.addUser(user('root')),
  'add web': (auth) => auth.addUser(user('web')),
  'add app': (auth) => auth.addRole('app'),
  'add the role root': (auth) => auth.addRole('root'),
  'grant root': (auth) => auth.grantRole('root', 'root'),
  'grant app': (auth) => auth.grantRole('web', 'app'),
  permit: (auth) => auth.grantPermission('app', { ...RANGE, type: 2 }),
  'revoke root': (auth) => auth.revokeRole('root', 'root'),
  'delete root': (auth) => auth.deleteUser('root'),
  'delete app': (auth) => auth.deleteRole('app'),
  'delete the role root': (auth) => auth.deleteRole('root'),
  'new password': (auth) => auth.changePassword('web', 'other'),
  disable: (auth) => auth.disable(),
} satisfies Record<string, (auth: AuthStore) => unknown>
type Step = keyof typeof STEPS

function after(steps: readonly Step[], auth = new AuthStore()): AuthStore {
  for (const step of steps) STEPS[step](auth)
  return auth
}

it.each<[Step[]]>([
  [[]],
  [['add web', 'add app', 'permit', 'grant app']],
  [['add web', 'add app', 'permit', 'grant app', 'new password', 'new password']],
  [['add web', 'add app', 'add root', 'add the role root', 'grant root']],
])('the store proves that users were never on after %j', (steps) => {
  expect(wasAuthNeverEnabled(after(steps).capture())).toBe(true)
})

it('no store proves it in which they were on', () => {
  const steps = fc.array(fc.constantFrom(...(Object.keys(STEPS) as Step[])), { maxLength: 6 })
  fc.assert(
    fc.property(steps, steps, (before, later) => {
      const auth = after([...before, 'add root', 'grant root'])
      expect(auth.enable()).toBeNull()
      expect(wasAuthNeverEnabled(after([...later, 'disable'], auth).capture())).toBe(false)
      expect(wasAuthNeverEnabled(after(later, auth).capture())).toBe(false)
    }),
    { numRuns: 1_000 },
  )
})
