/**
 * Separate random generators for each purpose of a seed. They do not influence each other, so a
 * fault can be removed from a run without changing what else is drawn.
 */
import { nextUint32, type RandomState, seededRandom } from '../base/random.js'

/** The id of each random generator. Changing an id changes the history of every seed. */
export const STREAM = {
  strikeTimes: 1,
  strike: 2,
  link: 3,
  atlas: 4,
  lies: 5,
  rot: 9,
  quorum: 16,
  load: 17,
  fit: 18,
  liars: 19,
  apart: 20,
  frail: 21,
  upgrade: 22,
  limits: 23,
  members: 24,
  wallClocks: 30,
  slowLinks: 31,
} as const

export type Stream = (typeof STREAM)[keyof typeof STREAM]

/** Creates a seed's generator for one purpose. `part` separates instances, such as links. */
export function streamOf(seed: number, stream: Stream, part = 0): RandomState {
  const state = seededRandom(seed)
  state.a ^= Math.imul(stream, 0x9e3779b1)
  state.b ^= Math.imul(part + 1, 0x85ebca6b)
  for (let i = 0; i < 12; i++) nextUint32(state)
  return state
}

/**
 * Derives the `part`-th pseudo-random number from `draw`, so that many decisions about a message
 * consume only one draw.
 */
export function deriveRandom(draw: number, part: number): number {
  let h = (draw + Math.imul(part, 0x9e3779b9)) | 0
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return (h ^ (h >>> 16)) >>> 0
}

/** Hashes a name to a number, for use as the `part` of `streamOf`. */
export function hashOfName(name: string): number {
  let h = 0x811c9dc5
  for (let i = 0; i < name.length; i++) h = Math.imul(h ^ name.charCodeAt(i), 0x01000193)
  return h >>> 0
}
