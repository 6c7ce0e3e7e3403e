/** SETTINGS (RFC 9113, 6.5): the limits that each side announces. */
import { Errors, Http2Error } from './errors.js'
import { connectionFrame, FrameType } from './frames.js'

const Setting = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
} as const

export interface Settings {
  /** Size of HPACK's dynamic table. */
  tableBytes: number
  streamsMax: number
  /** Initial window of each stream. */
  windowBytes: number
  headerBytesMax: number
}

/** Returns the values that apply before a side has sent its SETTINGS. */
export function defaultSettings(): Settings {
  return {
    tableBytes: 4_096,
    streamsMax: Number.POSITIVE_INFINITY,
    windowBytes: 65_535,
    headerBytesMax: Number.POSITIVE_INFINITY,
  }
}

/** Applies a payload, ignoring unknown settings. Throws Http2Error for forbidden values. */
export function readSettings(payload: Buffer, settings: Settings): void {
  for (let at = 0; at < payload.length; at += 6) {
    const value = payload.readUInt32BE(at + 2)
    switch (payload.readUInt16BE(at)) {
      case Setting.HEADER_TABLE_SIZE:
        settings.tableBytes = value
        break
      case Setting.ENABLE_PUSH:
        if (value > 1) throw invalid('ENABLE_PUSH')
        break
      case Setting.MAX_CONCURRENT_STREAMS:
        settings.streamsMax = value
        break
      case Setting.INITIAL_WINDOW_SIZE:
        if (value > 0x7fffffff) throw invalid('INITIAL_WINDOW_SIZE', Errors.FLOW_CONTROL_ERROR)
        settings.windowBytes = value
        break
      case Setting.MAX_FRAME_SIZE:
        // Larger frames are permitted, but we never send more than the default of 16 KiB.
        if (value < 0x4000 || value > 0xffffff) throw invalid('MAX_FRAME_SIZE')
        break
      case Setting.MAX_HEADER_LIST_SIZE:
        settings.headerBytesMax = value
    }
  }
}

function invalid(name: string, code: number = Errors.PROTOCOL_ERROR): Http2Error {
  return new Http2Error(code, `invalid value of ${name}`)
}

/** Returns the SETTINGS frame that each side sends first. A client disables server push. */
export function settingsFrame(settings: Omit<Settings, 'tableBytes'>, isClient: boolean): Buffer {
  const values: [number, number][] = [
    isClient ? [Setting.ENABLE_PUSH, 0] : [Setting.MAX_CONCURRENT_STREAMS, settings.streamsMax],
    [Setting.INITIAL_WINDOW_SIZE, settings.windowBytes],
    [Setting.MAX_HEADER_LIST_SIZE, settings.headerBytesMax],
  ]
  const payload = Buffer.alloc(6 * values.length)
  for (const [i, [id, value]] of values.entries()) {
    payload.writeUInt16BE(id, 6 * i)
    payload.writeUInt32BE(value, 6 * i + 2)
  }
  return connectionFrame(FrameType.SETTINGS, 0, payload)
}
