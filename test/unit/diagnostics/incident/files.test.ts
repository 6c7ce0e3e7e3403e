/** When a node writes its recording, and how others get it. */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { concat } from '../../../../src/base/bytes.js'
import { SILENT } from '../../../../src/base/log.js'
import { decodeFrames, FRAME, type Frame } from '../../../../src/diagnostics/incident/format.js'
import { AlarmType } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { DEFAULT_LIMITS, DEFAULT_TIMING, type NodeLimits } from '../../../../src/node/config.js'
import { FILE_EVERY_MS, IncidentFolder } from '../../../../src/node/status/incident-folder.js'
import { Incidents } from '../../../../src/node/status/incidents.js'
import { incidents as methods } from '../../../../src/rpc/services.js'
import type { CallContext, UnaryMethod } from '../../../../src/rpc/types.js'
import { incidentRoutes } from '../../../../src/server/incident-service.js'
import { fileOf } from './support.js'

const MIB = 1024 * 1024

/** A node whose recorder is a stand-in: a recording is one byte, the number of its capture. */
function newNode(limits: Partial<NodeLimits> = {}) {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-incidents-'))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  const folder = join(dataDir, 'incidents')
  const stages = new Map<string, () => unknown>()
  const world = { nowMs: 60_000, isSlow: false, captures: 0, bytes: 1 }
  const alarms: { memberID: string; alarm: AlarmType }[] = []
  const incidents = new Incidents({
    config: {
      name: 'n 1',
      dataDir,
      timing: DEFAULT_TIMING,
      limits: { ...DEFAULT_LIMITS, ...limits },
    },
    ...{ log: SILENT, kv: { alarms }, host: { isProcess: true } },
    life: {
      atEnd: (stage, task) => void stages.set(stage, task),
      clock: { now: () => world.nowMs, wall: () => 1_800_000_000_000 + world.nowMs },
    },
  })
  const recording = incidents.recording(null as never)
  const recorder = {
    fromMs: 0,
    applied: () => {},
    isDiskSlow: () => world.isSlow,
    alarm: (reason: 'corrupt' | 'error') => recording?.triggered(reason),
    capture: (): Frame[] => {
      const payload = new Uint8Array(world.bytes).fill(++world.captures)
      return [0, 1].map((number) => ({ kind: FRAME.records, number, payload }))
    },
  }
  incidents.follow(recording === undefined ? null : recorder)
  const names = () => (readdirSync(dataDir).length === 0 ? [] : readdirSync(folder).sort())
  return {
    ...{ incidents, world, alarms, recorder, folder, dataDir, stages, names },
    trigger: recording?.triggered ?? (() => {}),
    /** Resolves with the files once the tick has done its work. */
    filesAfter: async (ms: number) => {
      world.nowMs += ms
      await incidents.tick(world.nowMs)
      return names()
    },
    age: (name: string) => {
      const seconds = (Date.now() - FILE_EVERY_MS) / 1_000 - 1
      utimesSync(join(folder, name), seconds, seconds)
    },
  }
}

const FIRST = '2027-01-15T080100Z-election-n_1.incident'

describe('the file of an incident', () => {
  it('is written after its aftermath, and the next one ten minutes later', async () => {
    const { trigger, filesAfter, age } = newNode()
    expect(await filesAfter(0)).toEqual([])
    trigger('election')
    expect(await filesAfter(4_900)).toEqual([])
    trigger('wait')
    expect(await filesAfter(100)).toEqual([FIRST])
    trigger('stepdown')
    expect(await filesAfter(60_000)).toEqual([FIRST])
    age(FIRST)
    expect(await filesAfter(10_000)).toEqual([FIRST, '2027-01-15T080105Z-stepdown-n_1.incident'])
  })

  it('waits while the disk is slow, and keeps what the recorder drops meanwhile', async () => {
    const { trigger, filesAfter, world, recorder, folder } = newNode()
    world.isSlow = true
    trigger('election')
    expect(await filesAfter(5_000)).toEqual([])
    expect(await filesAfter(60_000)).toEqual([])
    recorder.fromMs = world.nowMs
    world.isSlow = false
    expect(await filesAfter(10_000)).toEqual([FIRST])
    expect([...decodeFrames(readFileSync(join(folder, FIRST)))[0]!.payload]).toEqual([1])
  })

  it('is not written while the disk is nearly full', async () => {
    const { trigger, filesAfter, incidents, names } = newNode({ diskReserveBytes: 2 ** 52 })
    trigger('election')
    expect(await filesAfter(5_000)).toEqual([])
    incidents.writeAtExit()
    expect(names()).toEqual([])
  })

  it('displaces the oldest files beyond 256 MiB, and no other files', async () => {
    const { trigger, filesAfter, folder, age } = newNode()
    mkdirSync(folder)
    const old = [1, 2, 3].map((day) => `2026-01-0${day}T000000Z-wait-n1.incident`)
    for (const name of [...old, 'notes.txt']) {
      writeFileSync(join(folder, name), '')
      truncateSync(join(folder, name), 100 * MIB)
      age(name)
    }
    trigger('election')
    expect(await filesAfter(5_000)).toEqual([old[1], old[2], FIRST, 'notes.txt'])
  })

  it('is written for the alarm CORRUPT', async () => {
    const { alarms, filesAfter } = newNode()
    alarms.push({ memberID: '1', alarm: AlarmType.NOSPACE })
    expect([await filesAfter(0), await filesAfter(5_000)]).toEqual([[], []])
    alarms.push({ memberID: '1', alarm: AlarmType.CORRUPT })
    await filesAfter(0)
    expect(await filesAfter(5_000)).toEqual([expect.stringContaining('-corrupt-')])
  })

  it('is written when the node fails or exits with an error, and not when it is stopped', async () => {
    const [failed, exited, stopped] = [newNode(), newNode(), newNode()]
    await failed.stages.get('files')?.()
    exited.incidents.writeAtExit()
    await stopped.stages.get('leave')?.()
    stopped.trigger('stepdown')
    await stopped.stages.get('files')?.()
    const error = [expect.stringContaining('-error-')]
    expect([failed, exited, stopped].map(({ names }) => names())).toEqual([error, error, []])
  })

  it('is given up without an error if it cannot be written', async () => {
    const { trigger, incidents, folder, world } = newNode()
    writeFileSync(folder, '')
    trigger('election')
    await expect(incidents.tick(world.nowMs + 5_000)).resolves.toBeUndefined()
  })

  it('is never written without a recorder', async () => {
    const { incidents, stages, filesAfter } = newNode({ recorderBytes: 0 })
    incidents.writeAtExit()
    expect([await filesAfter(5_000), stages.size, incidents.isRecording]).toEqual([[], 0, false])
    expect(incidents.capture()).toContain('--recorder-bytes 0')
  })
})

describe('quorate.v1.Incidents', () => {
  const callerOf = (incidents: Incidents) => {
    const routes = incidentRoutes(incidents)
    return async <Req, Res>(method: UnaryMethod<Req, Res>, request: Req) => {
      const route = routes.find((one) => one.method.path === method.path)
      if (route?.kind !== 'unary') throw new Error('no such route')
      return (await route.handler(request, {} as CallContext)) as Res
    }
  }

  it('returns a captured recording and a file in parts', async () => {
    const { incidents, world, recorder, trigger, filesAfter } = newNode()
    const call = callerOf(incidents)
    const read = async (name: string) => {
      const parts = [await call(methods.readIncident, { name, position: 0 })]
      for (const { next } of parts)
        if (next !== 0) parts.push(await call(methods.readIncident, { name, position: next }))
      expect(parts.length).toBeGreaterThan(2)
      return concat(parts.map(({ part }) => part))
    }
    world.bytes = 400_000
    const expected = fileOf(recorder.capture())
    world.captures = 0
    const { name } = await call(methods.captureIncident, {})
    expect(await read(name)).toEqual(expected)
    await expect(read(name)).rejects.toThrow('no such recording')
    world.captures = 0
    trigger('election')
    await filesAfter(5_000)
    expect((await call(methods.listIncidents, {})).incidents).toMatchObject([
      { name: FIRST, reason: 'election', atMs: 1_800_000_060_000, bytes: expected.length },
    ])
    expect(await read(FIRST)).toEqual(expected)
  })

  it('keeps two captured recordings', async () => {
    const call = callerOf(newNode().incidents)
    const [first, second] = await Promise.all(
      [0, 1, 2].map(() => call(methods.captureIncident, {})),
    )
    await expect(call(methods.readIncident, { name: first!.name, position: 0 })).rejects.toThrow(
      'no such',
    )
    await expect(
      call(methods.readIncident, { name: second!.name, position: 0 }),
    ).resolves.toBeDefined()
  })

  it('reads no other file of the data directory', async () => {
    const { dataDir, folder } = newNode()
    mkdirSync(folder)
    writeFileSync(join(dataDir, 'node.json'), '{}')
    expect(await new IncidentFolder(dataDir, 0).read('../node.json', 0, 10)).toBeNull()
  })
})
