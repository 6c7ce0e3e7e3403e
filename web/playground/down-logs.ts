/** Remembers the logs of stopped nodes, as the simulator reports only those of running nodes. */
import type { Action } from '../../src/sim/play/actions.js'
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import type { EntryScene, Scene } from '../../src/sim/play/scene.js'
import type { PlaygroundRun } from '../../src/sim/play/story.js'

export type LogsById = { readonly [id: string]: readonly EntryScene[] }

export class StoppedNodeLogs {
  /** The logs, keyed by the action that stopped the node. */
  readonly #logs = new WeakMap<Action, readonly EntryScene[]>()
  #before: Scene | null = null
  #player: Player | null = null

  /** Returns the last logs of the stopped nodes. Call it for every simulator state shown. */
  of(player: Player, scene: Scene): LogsById {
    const { story } = player
    const before = player === this.#player ? this.#before : null
    this.#before = scene
    this.#player = player
    // A simulator seed injects its own crashes, which may corrupt a log, so show none.
    if (story.setting.type !== 'calm') return {}
    const logs: Record<string, readonly EntryScene[]> = {}
    for (const { id } of scene.nodes.filter(({ life }) => life === 'down')) {
      const end = story.actions.findLast(
        ({ event, name, on }) =>
          event <= scene.event && on[0] === id && ['kill', 'power', 'stop'].includes(name),
      )
      if (end === undefined) continue
      const seen = before?.event === end.event && end.name !== 'stop' ? logOf(before, id) : null
      logs[id] = this.#logs.get(end) ?? seen ?? replayedLog(story, end, id)
      this.#logs.set(end, logs[id])
    }
    return logs
  }
}

function replayedLog(story: PlaygroundRun, end: Action, id: string): readonly EntryScene[] {
  const player = newPlayer(story)
  let last: readonly EntryScene[] = []
  // A node that shuts down gracefully keeps running for a while.
  for (let event = end.event; ; event++) {
    player.seek(event)
    const { scene } = player
    const log = logOf(scene, id)
    if (log === null || scene.hasEnded) return last
    last = log
    if (end.name !== 'stop') return last
  }
}

function logOf({ nodes }: Scene, id: string): readonly EntryScene[] | null {
  return nodes.find((node) => node.id === id)?.core?.log ?? null
}
