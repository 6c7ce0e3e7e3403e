/** The machines on which a cell runs: simulated ones, or processes on loopback. */
import type { Dial } from '../../../src/client/options.js'
import type { EmbeddedNode, NodeOptions } from '../../../src/index.js'
import type { ObjectStore } from '../../../src/node/archive/objects.js'

/** By their names in camel case, as the parser of the command line has them. */
export type Flags = Readonly<Record<string, string | true>>
export type GatewayFlags = Readonly<Record<'clusterFile' | 'signingKeyFile' | 'endpoints', string>>

export interface Site {
  /** Only then does a cell judge how long something takes. */
  readonly isSimulated: boolean
  readonly archive: { readonly url: string; readonly objects: ObjectStore }
  /** Lets a client reach these machines. */
  readonly reach: { readonly dial?: Dial }
  seat(name: string): { readonly peer: string; readonly client: string; readonly dataDir: string }
  serve(name: string, flags: Flags): void
  createNode(options: NodeOptions): Promise<EmbeddedNode>
  /** Resolves with its endpoint. */
  gateway(flags: GatewayFlags): Promise<string>
  /** Ends a server's process, so that its ports refuse connections. */
  kill(name: string): Promise<void>
  /** Silences a server, whose connections stay open. Returns what brings it back. */
  lose(name: string): () => void
  /** The page `/metrics` of a client port. */
  metrics(endpoint: string): Promise<string>
}

/** On the global clock, which a simulation replaces. */
export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Repeats the step until it returns something other than false, and does not throw. */
export async function until(what: string, step: () => unknown, msMax = 60_000): Promise<void> {
  const endsAt = performance.now() + msMax
  for (let pauseMs = 1, why = ''; ; pauseMs = Math.min(1.2 * pauseMs, 250)) {
    try {
      if ((await step()) !== false) return
    } catch (error) {
      why = `: ${error}`
    }
    if (performance.now() > endsAt) throw new Error(`waited in vain for ${what}${why}`)
    await sleep(pauseMs)
  }
}
