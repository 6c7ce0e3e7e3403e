import { describe, expect, it } from 'vitest'
import { defaultQuota, MemoryWatch, memoryMax } from '../../../src/node/host/memory.js'

const MIB = 1024 * 1024
const GIB = 1024 * MIB

describe('the memory that a process may use', () => {
  const reader = (files: Record<string, string>) => (path: string) => files[path] ?? null

  it.each([
    [
      'of its own group, in version 2',
      {
        '/proc/self/cgroup': '0::/system.slice/quorate.service',
        '/sys/fs/cgroup/system.slice/quorate.service/memory.max': '300000000',
        '/sys/fs/cgroup/system.slice/memory.max': 'max',
      },
    ],
    [
      'of a group that its own is in',
      {
        '/proc/self/cgroup': '0::/system.slice/quorate.service',
        '/sys/fs/cgroup/system.slice/quorate.service/memory.max': 'max',
        '/sys/fs/cgroup/memory.max': '300000000',
      },
    ],
    [
      'in version 1',
      {
        '/proc/self/cgroup': '9:name=systemd:/\n4:cpu,memory:/docker/1f\n0::/',
        '/sys/fs/cgroup/memory/docker/1f/memory.limit_in_bytes': '300000000',
        '/sys/fs/cgroup/memory/memory.limit_in_bytes': '9223372036854771712',
      },
    ],
    [
      'in a container that sees its own group as the outermost',
      {
        '/proc/self/cgroup': '4:memory:/docker/1f',
        '/sys/fs/cgroup/memory/memory.limit_in_bytes': '300000000',
      },
    ],
  ])('is the limit %s', (_, files) => {
    expect(memoryMax(reader(files))).toBe(300_000_000)
  })

  it('is that of the machine by default', () => {
    const all = memoryMax(reader({}))
    expect(all).toBeGreaterThan(0)
    expect(
      memoryMax(reader({ '/proc/self/cgroup': '0::/a', '/sys/fs/cgroup/a/memory.max': 'max' })),
    ).toBe(all)
  })
})

it.each([
  [64 * MIB, GIB, 8 * MIB],
  [300 * MIB, 259 * MIB, 75 * MIB],
  [GIB, GIB, 366 * MIB],
  [8 * GIB, 4_144 * MIB, 2 * GIB],
  // --max-old-space-size=256: the store is not in the heap.
  [8 * GIB, 256 * MIB, 2 * GIB],
])('of %i bytes, %i of them in the heap, the store may use %i', (memory, heap, quota) => {
  expect(Math.floor(defaultQuota(memory, heap) / MIB)).toBe(quota / MIB)
})

describe('the watch over the memory', () => {
  it('collects garbage before it reports a shortage', () => {
    let [live, garbage] = [0.5, 0.3]
    const collect = () => {
      garbage = 0
    }
    const watch = new MemoryWatch(1_000, collect, () => live + garbage)
    const isLowAt = (share: number) => {
      live = share
      watch.look()
      return watch.isLow(0)
    }
    expect([isLowAt(0.5), garbage]).toEqual([false, 0])
    expect(watch.isNearlyLow()).toBe(false)
    expect([isLowAt(0.82), watch.isNearlyLow()]).toEqual([false, true])
    expect(isLowAt(0.9)).toBe(true)
    // The shortage does not end at once, only to begin again with the next write.
    expect(isLowAt(0.82)).toBe(true)
    expect(isLowAt(0.79)).toBe(false)
  })

  it('does not count responses as stored data, while they are sent or afterwards', () => {
    let responses = 0
    let isSent = false
    const collect = () => {
      if (isSent) responses = 0
    }
    const watch = new MemoryWatch(1_000, collect, () => 0.7 + responses)
    watch.reserve(200)
    responses = 0.2
    watch.look()
    expect([watch.isLow(0), watch.isShort]).toEqual([false, true])
    watch.release(200)
    isSent = true
    watch.look()
    expect([watch.isLow(0), watch.isShort]).toEqual([false, false])
  })

  it('frees sent responses before the next one is allocated', () => {
    let garbage = 0.3
    const collect = () => {
      garbage = 0
    }
    const watch = new MemoryWatch(1_000, collect, () => 0.3 + garbage)
    watch.reserve(300)
    watch.release(300)
    expect(garbage).toBe(0.3)
    watch.reserve(300)
    expect(garbage).toBe(0)
  })

  it('does not collect for small responses that cannot explain a shortage', () => {
    let collections = 0
    const watch = new MemoryWatch(
      1_000,
      () => collections++,
      () => 0.95,
    )
    watch.look()
    const before = collections
    for (let i = 0; i < 5; i++) {
      watch.reserve(10)
      watch.release(10)
    }
    watch.look()
    expect([collections, watch.isLow(0)]).toEqual([before, true])
  })

  it('checks again after many writes', () => {
    let used = 0.1
    const watch = new MemoryWatch(
      100_000,
      () => {},
      () => used,
    )
    used = 0.95
    expect(watch.isLow(10)).toBe(false)
    expect(watch.isLow(1_000)).toBe(true)
  })
})
