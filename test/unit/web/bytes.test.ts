import fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  encode,
  formatBytes,
  indentJson,
  parseBytes,
  toEditableText,
} from '../../../web/dashboard/bytes.js'

it('indents JSON without changing its numbers, names or escapes', () => {
  const text = String.raw`{"id":7234567890123456789,"id":1.0,"2":[1e999,-0,{}],"1":"\u0041\",:{"}`
  expect(indentJson(text)?.replace(/\s/g, '')).toBe(text)
  const isIndented = (value: unknown) =>
    indentJson(JSON.stringify([value], null, '\t')) === JSON.stringify([value], null, 2)
  fc.assert(fc.property(fc.jsonValue(), isIndented), { seed: 1 })
})

it('an edit keeps all bytes that it does not touch', () => {
  const piece = fc.constantFrom('\r\n', '\n', '\r', '\\', 'x41', 'é', '\u202e', '\ufeff', '\0')
  const texts = fc.array(piece).map((pieces) => encode(pieces.join('')))
  const isKept = (value: Uint8Array) => {
    const { text, bytesOf } = toEditableText(value)
    expect(text).not.toMatch(/[\r\u202e]/)
    expect([...bytesOf(`${text}!`)]).toEqual([...value, 0x21])
  }
  fc.assert(fc.property(fc.oneof(texts, fc.uint8Array()), isKept), { seed: 1, numRuns: 500 })
})

it('typing the label of a key gives that key', () => {
  const piece = fc.constantFrom('\n', '\t', '\r', '\\', 'n', 'x41', 'u202e', 'é', '\u202e', '\0')
  const texts = fc.array(piece).map((pieces) => encode(pieces.join('')))
  const isKept = (key: Uint8Array) => {
    expect([...parseBytes(formatBytes(key))]).toEqual([...key])
  }
  fc.assert(fc.property(fc.oneof(texts, fc.uint8Array()), isKept), { seed: 1, numRuns: 500 })
})

it('a name shows the characters that a browser would hide or obey', () => {
  expect(formatBytes(encode('é\u202e\u200b\r\n'))).toBe(`é${String.raw`\u202e\u200b\r\n`}`)
})
