/** A run as a sequence diagram: events at the nodes, and messages between them. */

export type Weight = 1 | 2 | 3

export type Happening =
  | {
      readonly kind: 'message'
      readonly atMs: number
      readonly sentMs: number
      readonly from: string
      readonly to: string
      readonly label: string
      /** False if the message was lost. `atMs` is then the time at which it was sent. */
      readonly arrived: boolean
      readonly weight: Weight
    }
  | {
      readonly kind: 'local'
      readonly atMs: number
      readonly node: string
      readonly label: string
      readonly life: 'begins' | 'ends' | null
      readonly weight: Weight
    }
  /** A note across all nodes: a fault, a response to a client, or the end of the run. */
  | {
      readonly kind: 'note'
      readonly atMs: number
      readonly label: string
      readonly tone: 'fault' | 'client' | 'failure'
      readonly weight: Weight
    }

export interface Diagram {
  readonly nodes: readonly string[]
  readonly happenings: readonly Happening[]
  /** Number of events that are not shown. */
  readonly leftOut: number
}

/** Selects at most `max` events to draw, preferring important and recent ones. */
export function selectEvents(all: readonly Happening[], max: number): readonly Happening[] {
  const places = all.map((_, place) => place)
  const ofWeight = (weight: Weight) => places.filter((place) => all[place]?.weight === weight)
  const kept: number[] = []
  // Give the most important events at most half of the rows, so that recent details also fit.
  kept.push(...last(ofWeight(3), Math.ceil(max / 2)))
  for (const weight of [2, 1] as const) kept.push(...last(ofWeight(weight), max - kept.length))
  kept.sort((a, b) => a - b)
  return kept.flatMap((place) => all[place] ?? [])
}

function last<T>(some: readonly T[], count: number): readonly T[] {
  return count <= 0 ? [] : some.slice(-count)
}
