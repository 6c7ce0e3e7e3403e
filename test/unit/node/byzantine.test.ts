import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ByzantineSwitches } from '../../../src/node/protocols/byzantine.js'
import { ByzantineReplica } from '../../../src/node/protocols/byzantine-replica.js'

it('counts Byzantine actions from when the behaviour was enabled', () => {
  let acted = 0
  const byzantine = new ByzantineSwitches(['silent'])
  byzantine.add({ kind: 'silent', isOn: false, set: () => {}, acted: () => acted })
  byzantine.set(['silent'])
  acted = 3
  byzantine.set(['silent'])
  expect(byzantine.acts()).toEqual([{ kind: 'silent', acted: 3 }])
  byzantine.set([])
  expect(byzantine.acts()).toEqual([])
  byzantine.set(['silent'])
  acted = 5
  expect(byzantine.acts()).toEqual([{ kind: 'silent', acted: 2 }])
})

it('a replica forgets its view even if its log contains only its state', () => {
  const dir = mkdtempSync(join(tmpdir(), 'amnesia-'))
  try {
    const { amnesia } = new ByzantineReplica(dir)
    amnesia.set(true)
    expect(amnesia.remembered([])).toEqual([])
    expect(amnesia.acted()).toBe(0)
    const state = { type: 'State', view: 7, active: false } as never
    expect(amnesia.remembered([state])).toMatchObject([{ type: 'State', view: 0, active: true }])
    expect(amnesia.acted()).toBe(1)
  } finally {
    rmSync(dir, { recursive: true })
  }
})
