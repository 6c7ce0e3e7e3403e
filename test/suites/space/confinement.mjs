// A memory limit that the kernel enforces, and a small disk, for each node. Both need root on Linux.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readFileSync,
  rmdirSync,
  statfsSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'

/** Makes a control group. A program that is started with its `wrapper` is killed beyond the limit. */
export function limitMemory(name, bytes) {
  const [, own] = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8')) ?? []
  // In version 2, a group that has processes cannot limit groups below it.
  const folder =
    own === undefined ? join('/sys/fs/cgroup', name) : join('/sys/fs/cgroup/memory', own, name)
  mkdirSync(folder)
  writeFileSync(
    join(folder, own === undefined ? 'memory.max' : 'memory.limit_in_bytes'),
    `${bytes}`,
  )
  const swap = join(folder, own === undefined ? 'memory.swap.max' : 'memory.swappiness')
  if (existsSync(swap)) writeFileSync(swap, '0')
  return {
    wrapper: ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(folder, 'cgroup.procs')],
    remove: () => rmdirSync(folder),
  }
}

/** Mounts a new file system at `folder`. The files of a tmpfs would count as the node's memory. */
export function mountDisk(folder, bytes) {
  const image = `${folder}.img`
  mkdirSync(folder)
  writeFileSync(image, '')
  truncateSync(image, bytes)
  execFileSync('mkfs.ext4', ['-q', '-m', '0', '-b', '4096', '-N', '1024', '-J', 'size=4', image])
  execFileSync('mount', ['-o', 'loop', image, folder])
  return {
    usedBytes: () => {
      const { blocks, bfree, bsize } = statfsSync(folder)
      return (blocks - bfree) * bsize
    },
    remove: () => execFileSync('umount', [folder]),
  }
}
