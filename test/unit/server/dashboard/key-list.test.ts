import { expect, it } from 'vitest'
import type { KeyEntry } from '../../../../src/diagnostics/dashboard-answers.js'
import type { Version } from '../../../../src/machine/kv/version.js'
import { listKeys } from '../../../../src/server/dashboard/key-list.js'

function storeOf(keys: readonly string[], deleted: readonly string[] = []) {
  const sorted = [...keys, ...deleted].sort()
  const counted = { visits: 0 }
  const version = { length: 3, version: 1, mod: 7 } as Version
  return {
    counted,
    revision: 9,
    browse(from: string, visit: (key: string, version: Version | null) => boolean): void {
      for (let at = firstAt(sorted, from); at < sorted.length; at++) {
        const key = sorted[at] ?? ''
        counted.visits++
        if (!visit(key, deleted.includes(key) ? null : version)) return
      }
    },
  }
}

function firstAt(sorted: readonly string[], from: string): number {
  const at = sorted.findIndex((key) => key >= from)
  return at < 0 ? sorted.length : at
}

const text = (base64: string) => Buffer.from(base64, 'base64').toString('latin1')
const names = (entries: readonly KeyEntry[]) =>
  entries.map((entry) => text(entry.type === 'Folder' ? entry.prefix : entry.key))

it('lists folders and keys, but no deleted keys', () => {
  const store = storeOf(['a', 'a/1', 'a/2/x', 'b/1', '/registry/pods', 'z\xff'], ['c/1', 'd'])
  expect(names(listKeys(store, { prefix: '' }).entries)).toEqual([
    '/registry/',
    'a',
    'a/',
    'b/',
    'z\xff',
  ])
  expect(names(listKeys(store, { prefix: 'a/' }).entries)).toEqual(['a/1', 'a/2/'])
  expect(names(listKeys(store, { prefix: 'a', isFlat: true }).entries)).toEqual([
    'a',
    'a/1',
    'a/2/x',
  ])
})

it('skips the keys of a folder, and continues from page to page', () => {
  const folders = Array.from({ length: 450 }, (_, i) => `f${String(i).padStart(3, '0')}`)
  const store = storeOf(
    folders.flatMap((folder) => ['a', 'b', 'c', 'd'].map((key) => `${folder}/${key}`)),
  )
  const found: string[] = []
  let pages = 0
  for (let from: string | undefined = ''; from !== undefined; pages++) {
    const { entries, next } = listKeys(store, { prefix: '', from })
    found.push(...names(entries))
    from = next === null ? undefined : text(next)
  }
  expect(found).toEqual(folders.map((folder) => `${folder}/`))
  expect(pages).toBe(3)
  expect(store.counted.visits).toBeLessThan(2 * folders.length)
})

it('ends an answer after many deleted keys, and the next one continues after them', () => {
  const deleted = Array.from({ length: 20_001 }, (_, i) => `a${String(i).padStart(5, '0')}`)
  const sorted = deleted.toSorted()
  const store = {
    revision: 1,
    browse(from: string, visit: (key: string, version: Version | null) => boolean): void {
      for (const key of sorted) if (key >= from && !visit(key, null)) return
    },
  }
  const first = listKeys(store, { prefix: '' })
  expect(first).toMatchObject({ entries: [], next: expect.any(String) })
  expect(listKeys(store, { prefix: '', from: text(first.next ?? '') }).next).toBeNull()
})
