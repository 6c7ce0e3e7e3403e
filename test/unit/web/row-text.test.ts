import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  blankLike,
  isSameRow,
  mergeRows,
  rowOfText,
  textOfRow,
  timesAsStrings,
} from '../../../web/dashboard/row-text.js'

const TIME = '2030-01-01T00:00:00.000Z'
const row = (text: string, expires = '') => ({ text, expires })

describe('the text of a row', () => {
  it('keeps any value beside a date', () => {
    const odd = fc.constantFrom(`Date("${TIME}")`, TIME, '":', '\\', '__proto__')
    const values = fc.oneof(fc.jsonValue(), odd, fc.dictionary(odd, odd))
    const isKept = (value: unknown) => {
      const stored = { text: JSON.stringify([value, { at: TIME }]), dates: [[1, 'at']] }
      const { text, dates } = rowOfText(textOfRow(stored))
      expect({ text: JSON.stringify(JSON.parse(text)), dates }).toEqual(stored)
    }
    fc.assert(fc.property(values, isKept), { seed: 1 })
  })

  it('finds the dates wherever they have moved', () => {
    const text = `["${TIME}", new Date( "${TIME}" ), [Date("${TIME}")]]`
    expect(rowOfText(text).dates).toEqual([[1], [2, 0]])
    expect(rowOfText(`Date("${TIME}")`).dates).toEqual([[]])
  })

  it('is the model of a new row, with its nested dates', () => {
    const like = `{"a":"x","b":{"at":Date("2000-01-01"),"n":4},"c":[1],"d":true,"e":null}`
    expect(blankLike(like, new Date(TIME)).replace(/\s/g, '')).toBe(
      `{"a":"","b":{"at":Date("${TIME}"),"n":0},"c":[],"d":false,"e":null}`,
    )
  })

  it('names a time that has become a string, but none that was one', () => {
    const like = `{"dates":[Date("${TIME}")],"strings":["${TIME}"]}`
    expect(timesAsStrings(like.replaceAll('[', `["${TIME}",`), like)).toEqual(['dates'])
  })

  it('equals another spelling of the same row, but not a string in place of a date', () => {
    const stored = row(`{"a":1,"b":Date("${TIME}")}`, TIME)
    const spelled = row('{"b":Date("2030-01-01T01:00+01:00"), "a":1.0}', '2030-01-01T00:00Z')
    expect(isSameRow(spelled, stored)).toBe(true)
    expect(isSameRow(row(`{"a":1,"b":"${TIME}"}`, TIME), stored)).toBe(false)
  })
})

describe('merging rows', () => {
  it.each([
    [
      '{"o":{"a":1,"b":1}}',
      '{"o":{"a":2,"b":1}}',
      '{"o":{"a":1,"b":3}}',
      '{"o":{"a":2,"b":3}}',
      [],
    ],
    ['{"a":1,"b":1}', '{"b":1}', '{"a":1,"c":3}', '{"c":3}', []],
    ['{}', '{"o":{"a":2}}', '{"o":{"b":3}}', '{"o":{"b":3,"a":2}}', []],
    ['{"o":{"a":1}}', '{"o":{"a":2}}', '{"o":{"a":3}}', '{"o":{"a":2}}', ['o.a']],
    ['{"o":{"a":1}}', '{"o":{"a":2}}', '{}', '{"o":{"a":2}}', ['o']],
    ['{"l":[1]}', '{"l":[0,1]}', '{"l":[1,3]}', '{"l":[0,1]}', ['l']],
    ['{}', '{"__proto__":12345678901234567890}', '{}', '{"__proto__":12345678901234567890}', []],
  ])('from %s to mine %s and theirs %s', (base, mine, theirs, text, overlaps) => {
    const merged = mergeRows(row(base), row(mine), row(theirs))
    expect([merged?.value.text.replace(/\s/g, ''), merged?.overlaps]).toEqual([text, overlaps])
  })

  it('treats the expiry as a field, and merges only objects', () => {
    const [base, later] = [row('{}'), row('{}', TIME)]
    expect(mergeRows(base, base, later)).toEqual({ value: later, overlaps: [] })
    expect(mergeRows(base, row('{}', '2031-01-01'), later)?.overlaps).toEqual(['the expiry'])
    expect(mergeRows(base, row('[]'), base)).toBeNull()
  })
})
