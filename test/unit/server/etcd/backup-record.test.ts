import { expect, it } from 'vitest'
import { BackupRecord } from '../../../../src/server/etcd/backup-record.js'

const hasFailed = ({ last }: BackupRecord) => last.failedAtMs > last.savedAtMs

it('a backup that is saved ends a failure on a member whose clock is ahead', () => {
  const record = new BackupRecord()
  record.heard({ savedAtMs: 0, failedAtMs: Date.now() + 60_000, error: 'full' })
  expect(hasFailed(record)).toBe(true)
  record.ended(null)
  expect(hasFailed(record)).toBe(false)
})

it('older news and times far in the future change nothing', () => {
  const record = new BackupRecord()
  record.ended('full')
  const { last } = record
  record.heard({ savedAtMs: 0, failedAtMs: 1, error: 'older' })
  record.heard({ savedAtMs: 2 ** 53 - 1, failedAtMs: 2 ** 53 - 1, error: 'never' })
  expect(record.last).toEqual(last)
})

it('a reason becomes one short line without control characters', () => {
  const record = new BackupRecord()
  record.ended(`a\n\u001b[2Jb${'c'.repeat(1_000)}`)
  expect(record.last.error).toMatch(/^a \[2Jbc{1,300}$/)
})
