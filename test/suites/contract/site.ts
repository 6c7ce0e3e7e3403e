/** The machines on which a cell runs: simulated ones, or processes on loopback. */
import type { Dial } from '../../../src/client/options.js'
import type { EmbeddedNode, NodeOptions } from '../../../src/index.js'
import type { ObjectStore } from '../../../src/node/archive/objects.js'
import type { RestoreDestination } from '../../../src/node/restore/data-dir.js'

/** By their names in camel case, as the parser of the command line has them. */
export type Flags = Readonly<Record<string, string | true>>
export type GatewayFlags = Flags & Readonly<Record<'clusterFile' | 'signingKeyFile', string>>
/** The application's gateway, and that of the operator. */
export type GatewayName = 'gateway' | 'admin-gateway'

export interface Seat {
  /** The address that the other members dial. It differs from `listenPeer` behind a relay. */
  readonly peer: string
  readonly listenPeer: string
  readonly client: string
  readonly dataDir: string
}

/** A cut of one direction of a member's links. On real machines it affects only peers. */
export interface Cut {
  readonly direction: 'in' | 'out'
  readonly links: 'peers' | 'clients' | 'all'
}

/** Writes the saved state into the empty directory of a stopped member. */
export type Restore = (target: RestoreDestination, bumpRevision?: number) => Promise<void>

export interface Site {
  /** Only then does a cell judge how long something takes. */
  readonly isSimulated: boolean
  readonly archive: { readonly url: string; readonly objects: ObjectStore }
  /** Lets a client reach these machines. */
  readonly reach: { readonly dial?: Dial }
  /** The same for a client on a machine of its own. Only simulated machines support it. */
  reachFrom?(machine: string): { readonly dial: Dial }
  seat(name: string): Seat
  serve(name: string, flags: Flags): void
  createNode(options: NodeOptions): Promise<EmbeddedNode>
  /** Resolves with its endpoint. */
  gateway(name: GatewayName, flags: GatewayFlags): Promise<string>
  stopGateway(name: GatewayName): Promise<void>
  /** Ends a server's process, so that its ports refuse connections. */
  kill(name: string): Promise<void>
  /** Silences a server, whose connections stay open. Returns what brings it back. */
  lose(name: string): () => void
  /** Empties the directory of a stopped server. */
  wipe(name: string): void
  /** Saves a server's store. Only simulated machines support it. */
  backup?(name: string): Promise<Restore>
  /** Call this before the members start, if the case uses `cut` or `dropConnections`. */
  relayPeers?(names: readonly string[]): Promise<void>
  /** Holds back the bytes in one direction. Returns a function that heals the links. */
  cut(name: string, cut: Cut): () => void
  /** Silently discards all further bytes of a machine's open connections. New ones work. */
  dropConnections(name: string): void
  /** Changes the link of the application's machine. Only simulated machines support it. */
  shapeLink?(link: { delayMs?: number; bytesPerMs?: number }): void
  /** Stops all servers' processes for this time. Only simulated machines support it. */
  suspendAll?(ms: number): void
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
