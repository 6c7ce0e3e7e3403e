import type { Readable, Writable } from 'node:stream'

export class Uplink {
  sentBytes: number
  constructor(link: { mbit: number; rttMs: number })
  carry(from: Readable, to: Writable): void
}
