/** A TCP relay in front of a port on loopback. It fails connections without closing them. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import type { Cut } from './site.js'

const HOST = '127.0.0.1'

/** One direction of a connection. `in` leads to the port. */
interface Flow {
  readonly direction: Cut['direction']
  readonly source: Socket
  isDropped: boolean
}

export class Relay {
  readonly address: string
  readonly #server: Server
  readonly #flows = new Set<Flow>()
  #cut: Cut['direction'] | null = null

  private constructor(port: number, targetPort: number) {
    this.address = `${HOST}:${port}`
    this.#server = createServer({ noDelay: true }, (caller) => {
      const target = connect({ host: HOST, port: targetPort, noDelay: true })
      this.#forward('in', caller, target)
      this.#forward('out', target, caller)
    }).listen(port, HOST)
  }

  static async start(port: number, targetPort: number): Promise<Relay> {
    const relay = new Relay(port, targetPort)
    await once(relay.#server, 'listening')
    return relay
  }

  /** Holds back the bytes in one direction. Returns a function that heals the cut. */
  cut(direction: Cut['direction']): () => void {
    this.#cut = direction
    for (const flow of this.#flows) if (flow.direction === direction) flow.source.pause()
    return () => {
      this.#cut = null
      for (const { source } of this.#flows) source.resume()
    }
  }

  dropConnections(): void {
    for (const flow of this.#flows) flow.isDropped = true
  }

  close(): void {
    this.#server.close()
    for (const { source } of this.#flows) source.destroy()
  }

  #forward(direction: Cut['direction'], source: Socket, sink: Socket): void {
    const flow = { direction, source, isDropped: false }
    this.#flows.add(flow)
    source.on('error', () => {})
    source.on('data', (bytes) => flow.isDropped || sink.write(bytes))
    source.on('close', () => {
      this.#flows.delete(flow)
      if (!flow.isDropped) sink.end()
    })
    if (this.#cut === direction) source.pause()
  }
}
