import { describe, expect, it } from 'vitest'
import {
  decodeFormationState,
  encodeFormationState,
  type Formation,
  type FormationDecision,
  formationState,
  newFormation,
  onDisconnected,
  onHello,
} from '../../../src/consensus/formation/formation.js'

const IDS = ['n1', 'n2', 'n3']

function start(id: string, uid = `${id}-uid`): Formation {
  return newFormation({ id, uid }, IDS, 1)
}

/** `to` receives the current Hello of `from`. */
function hello(from: Formation, to: Formation): FormationDecision {
  return onHello(to, from.self, formationState(from))
}

function formed(members: { id: string; uid: string }[]) {
  return { formed: true, members }
}

describe('formation', () => {
  it('completes when every member has confirmed the same uids, and not before', () => {
    const [a, b, c] = IDS.map((id) => start(id)) as [Formation, Formation, Formation]
    expect(hello(b, a)).toEqual({ type: 'Wait', missing: ['n3'] })
    expect(hello(c, a)).toEqual({ type: 'Wait', missing: ['n2', 'n3'] })
    hello(a, b)
    hello(c, b)
    hello(a, c)
    hello(b, c)
    expect(hello(b, a)).toEqual({ type: 'Wait', missing: ['n3'] })
    expect(hello(c, a)).toEqual({
      type: 'Form',
      members: IDS.map((id) => ({ id, uid: `${id}-uid` })),
    })
  })

  it('completes immediately with a single member', () => {
    const one = newFormation({ id: 'n1', uid: 'u' }, ['n1'], 1)
    expect(formationState(one).members).toEqual([{ id: 'n1', uid: 'u' }])
  })

  it('adopts the members of a cluster that has already formed if they include its own uid', () => {
    const a = start('n1')
    const members = IDS.map((id) => ({ id, uid: `${id}-uid` }))
    expect(onHello(a, { id: 'n2', uid: 'n2-uid' }, formed(members))).toEqual({
      type: 'Form',
      members,
    })
  })

  it('refuses to run with a wiped data directory', () => {
    const wiped = start('n1', 'new-uid')
    const members = IDS.map((id) => ({ id, uid: `${id}-uid` }))
    expect(onHello(wiped, { id: 'n2', uid: 'n2-uid' }, formed(members))).toEqual({
      type: 'Refuse',
      by: ['n2'],
      formedWith: 'n1-uid',
    })
  })

  it('refuses a wiped data directory after the members have changed', () => {
    const members = ['7@2', 'n1', 'n2'].map((id) => ({ id, uid: `${id}-uid` }))
    const told = (f: Formation) => onHello(f, { id: 'n1', uid: 'n1-uid' }, formed(members))
    expect(told(start('n2', 'new'))).toEqual({ type: 'Refuse', by: ['n1'], formedWith: 'n2-uid' })
    expect(told(start('n2')).type).toBe('Wait')
  })

  it('does not complete with a wiped member because another one has formed since', () => {
    const [a, b1, c] = IDS.map((id) => start(id)) as [Formation, Formation, Formation]
    hello(a, c) // before A knows any other member
    hello(b1, a)
    hello(a, b1)
    hello(c, a)
    hello(c, b1)
    hello(a, b1)
    // A and B form {a, b1, c}. B is wiped and meets C, whose information about A is old.
    const b2 = start('n2', 'wiped')
    hello(c, b2)
    expect(hello(b2, c).type).toBe('Wait')
    expect(hello(b2, c).type).toBe('Wait')
    expect(hello(c, b2).type).toBe('Wait')
  })

  it('forgets what a member sent when its connection ends', () => {
    const a = start('n1')
    hello(start('n2'), a)
    onDisconnected(a, 'n2')
    expect(hello(start('n3'), a)).toEqual({ type: 'Wait', missing: ['n2'] })
  })

  it.each([
    ['one too few', ['n1', 'n2']],
    ['one too many', ['n1', 'n2', 'n3', 'n4']],
    ['another', ['n1', 'n2', 'n4']],
    ['one twice', ['n1', 'n2', 'n2']],
    ['none', []],
  ])('does not form with a list of members that has %s', (_, ids) => {
    const list = formed(ids.map((id) => ({ id, uid: `${id}-uid` })))
    const told = (uid: string) => onHello(start('n1', uid), { id: 'n2', uid: 'n2-uid' }, list)
    expect(told('n1-uid')).toEqual({ type: 'Wait', missing: ['n3'] })
    expect(told('another').type).toBe(ids.length === 0 ? 'Wait' : 'Refuse')
  })

  it('accepts no list from a directory that is not in it', () => {
    const list = formed(IDS.map((id) => ({ id, uid: `${id}-uid` })))
    expect(onHello(start('n1'), { id: 'n2', uid: 'fresh' }, list).type).toBe('Wait')
  })

  it('has an encoded state, and rejects invalid bytes', () => {
    const state = formed([{ id: 'n1', uid: 'ü' }])
    expect(decodeFormationState(encodeFormationState(state))).toEqual(state)
    expect(decodeFormationState(new Uint8Array([1, 200, 1]))).toBeNull()
    expect(decodeFormationState(new Uint8Array(0))).toBeNull()
  })
})

describe('formation with one faulty member of four', () => {
  const FOUR = ['n1', 'n2', 'n3', 'n4']
  const begin = (id: string, uid = `${id}-uid`) => newFormation({ id, uid }, FOUR, 2)
  const list = FOUR.map((id) => ({ id, uid: `${id}-uid` }))
  const forged = list.map((one) => (one.id === 'n4' ? one : { ...one, uid: 'forged' }))
  const withN1 = forged.map((one) => (one.id === 'n1' ? { id: 'n1', uid: 'n1-uid' } : one))
  const says = (f: Formation, id: string, members = list) =>
    onHello(f, { id, uid: `${id}-uid` }, formed(members))

  it('is neither completed nor stopped by a false list, however often it is repeated', () => {
    for (const lie of [forged, withN1]) {
      const fresh = begin('n1')
      expect(says(fresh, 'n4', lie).type).toBe('Wait')
      onDisconnected(fresh, 'n4')
      expect(says(fresh, 'n4', lie).type).toBe('Wait')
    }
  })

  it('counts the correct members beside it', () => {
    const late = begin('n1')
    says(late, 'n4', forged)
    expect(says(late, 'n2').type).toBe('Wait')
    expect(says(late, 'n3')).toEqual({ type: 'Form', members: list })
    const wiped = begin('n1', 'fresh')
    says(wiped, 'n4', withN1)
    says(wiped, 'n3')
    expect(says(wiped, 'n2')).toEqual({ type: 'Refuse', by: ['n2', 'n3'], formedWith: 'n1-uid' })
  })

  it('completes if the replicas have changed again since the cluster file was written', () => {
    const later = [...list.filter(({ id }) => id !== 'n4'), { id: 'n5', uid: 'n5-uid' }]
    const late = begin('n1')
    says(late, 'n5', later)
    expect(says(late, 'n2', later).type).toBe('Wait')
    const members = [...list.slice(0, 3), { id: 'n4', uid: '' }]
    expect(says(late, 'n3', later)).toEqual({ type: 'Form', members })
  })

  it('does not add up lists that differ in one uid', () => {
    const late = begin('n1')
    says(late, 'n4', withN1)
    expect(says(late, 'n2').type).toBe('Wait')
  })

  it('trusts a list permanently once it is formed: a statement remains valid after its connection', () => {
    const late = begin('n1')
    says(late, 'n2')
    onDisconnected(late, 'n2')
    expect(says(late, 'n3')).toEqual({ type: 'Form', members: list })
  })

  it('continues if one member claims that the cluster has already formed', () => {
    const [a, b, c] = ['n1', 'n2', 'n3'].map((id) => begin(id)) as [Formation, Formation, Formation]
    for (const f of [a, b, c]) says(f, 'n4')
    hello(b, a)
    hello(c, a)
    hello(a, b)
    hello(c, b)
    hello(a, c)
    hello(b, c)
    hello(b, a)
    expect(hello(c, a)).toEqual({ type: 'Form', members: list })
  })

  it('is only delayed by a member that is silent or sends false information', () => {
    const [a, b, c] = ['n1', 'n2', 'n3'].map((id) => begin(id)) as [Formation, Formation, Formation]
    hello(b, a)
    hello(c, a)
    onHello(a, { id: 'n4', uid: 'n4-uid' }, { formed: false, members: forged })
    hello(a, b)
    hello(c, b)
    hello(b, a)
    expect(hello(c, a)).toMatchObject({ type: 'Wait', missing: expect.arrayContaining(['n4']) })
  })
})
