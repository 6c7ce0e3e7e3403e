import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer, Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { LOCKED_FILE } from '../../../src/node/directory/files.js'
import { DirectoryLock, requireUnlocked } from '../../../src/node/directory/lock.js'
import { lacks } from '../../support/facilities.js'
import { type FileCall, interceptFiles } from '../../support/file-calls.js'

const made: string[] = []

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), 'quorate-lock-'))
  made.push(path)
  return path
}

afterEach(() => {
  vi.unstubAllGlobals()
  vi.unstubAllEnvs()
  vi.restoreAllMocks()
  for (const path of made.splice(0)) rmSync(path, { recursive: true, force: true })
})

/** Makes libuv answer as on other systems than Linux to a name that begins with a zero byte. */
function withoutAbstractSockets(): void {
  vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server) {
    const error = Object.assign(new Error('listen EINVAL'), { code: 'EINVAL' })
    process.nextTick(() => this.emit('error', error))
    return this
  })
}

describe('the lock of a directory', () => {
  /** In another network namespace, or on macOS, a process does not see the sockets of others. */
  it('holds where processes do not share abstract sockets', async () => {
    withoutAbstractSockets()
    const path = folder()
    const lock = await DirectoryLock.take(path)
    await expect(DirectoryLock.take(path)).rejects.toThrow(`in use by process ${process.pid};`)
    await expect(requireUnlocked(path)).rejects.toThrow('in use')
    await lock.release()
    await requireUnlocked(path)
    await (await DirectoryLock.take(path)).release()
  })

  it('is not taken if its file cannot be identified', async () => {
    const path = folder()
    const fail = ({ name, path }: FileCall) => {
      if (name === 'stat' && path === LOCKED_FILE)
        throw Object.assign(new Error('EIO'), { code: 'EIO' })
    }
    const taking = interceptFiles(path, fail, () => DirectoryLock.take(path))
    await expect(taking).rejects.toMatchObject({ exitCode: 8 })
    await (await DirectoryLock.take(path)).release()
  })

  it('names the host of a process in another container', async () => {
    const path = folder()
    const lock = await DirectoryLock.take(path)
    writeFileSync(join(path, 'lock'), '1\nweb-2\n')
    await expect(DirectoryLock.take(path)).rejects.toThrow('in use by process 1 on web-2;')
    await lock.release()
  })

  it.skipIf(process.platform !== 'linux')(
    'is compatible with versions that only use the socket',
    async () => {
      const path = folder()
      const { dev, ino } = statSync(path)
      const listen = () =>
        new Promise<Server>((resolve, reject) => {
          const server = createServer()
          server.once('error', reject)
          server.listen(`\0quorate-${dev}-${ino}`, () => resolve(server))
        })
      const lock = await DirectoryLock.take(path)
      await expect(listen()).rejects.toThrow('EADDRINUSE')
      await lock.release()
      const old = await listen()
      writeFileSync(join(path, 'lock'), '17\n')
      await expect(DirectoryLock.take(path)).rejects.toThrow('in use by process 17;')
      await new Promise((done) => old.close(done))
      await (await DirectoryLock.take(path)).release()
    },
  )

  it('changes nothing in a directory that is only read', async () => {
    const path = folder()
    await requireUnlocked(path)
    await requireUnlocked(join(path, 'none'))
    expect(() => statSync(join(path, 'node.lock'))).toThrow('ENOENT')
  })

  /** For processors without a build of fs-native-extensions. */
  it.skipIf(lacks('flock'))('uses the command flock if nothing else is available', async () => {
    withoutAbstractSockets()
    const path = folder()
    vi.stubGlobal(
      'process',
      new Proxy(process, {
        get: (own, name) => (name === 'arch' ? 's390x' : Reflect.get(own, name, own)),
      }),
    )
    const lock = await DirectoryLock.take(path)
    await expect(DirectoryLock.take(path)).rejects.toThrow('in use')
    await lock.release()
    await (await DirectoryLock.take(path)).release()
  })

  /** As for a bundle and an installed package, in two containers. */
  it.skipIf(lacks('flock')).each([true, false])(
    'is one for the command and the addon, if the command is first: %s',
    async (isCommandFirst) => {
      withoutAbstractSockets()
      const path = folder()
      const withoutAddon = new Proxy(process, {
        get: (own, name) => (name === 'arch' ? 's390x' : Reflect.get(own, name, own)),
      })
      const take = (byCommand: boolean) => {
        if (byCommand) vi.stubGlobal('process', withoutAddon)
        return DirectoryLock.take(path).finally(vi.unstubAllGlobals)
      }
      const lock = await take(isCommandFirst)
      await expect(take(!isCommandFirst)).rejects.toThrow('in use')
      await lock.release()
      await (await take(!isCommandFirst)).release()
    },
  )

  it('fails on systems without locks, so that no node starts', async () => {
    vi.stubGlobal(
      'process',
      new Proxy(process, {
        get: (own, name) => (name === 'arch' ? 's390x' : Reflect.get(own, name, own)),
      }),
    )
    vi.stubEnv('PATH', '')
    const path = folder()
    await expect(DirectoryLock.take(path)).rejects.toThrow('cannot start without the lock')
    vi.unstubAllGlobals()
    await (await DirectoryLock.take(path)).release()
  })
})
