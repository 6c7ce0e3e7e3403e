/** Situations that everybody should have seen once, played by the real code. `scenarios/` has them with every message. */
import type { Player } from '../../src/sim/play/player.js'
import type { NodeScene, Scene } from '../../src/sim/play/scene.js'
import type { Story } from '../../src/sim/play/story.js'

export interface Lesson {
  readonly id: string
  readonly title: string
  readonly about: string
  readonly story: Omit<Story, 'build' | 'seed' | 'actions'>
  readonly parts: readonly Part[]
}

export interface Part {
  readonly text: string
  act?(player: Player): void
  /** Time stands still when there is something to see. */
  until(scene: Scene): boolean
}

const raft = (nodes: number, hasClient = false): Lesson['story'] => ({
  protocol: 'raft',
  setting: { type: 'calm', nodes, hasClient },
})
const PBFT: Lesson['story'] = {
  protocol: 'pbft',
  setting: { type: 'calm', nodes: 4, hasClient: true },
}

export const LESSONS: readonly Lesson[] = [
  {
    id: 'election',
    title: 'A leader is elected, and replaced',
    about:
      'Raft lets one leader order everything. Each other node has a timer that starts again whenever it hears from the leader. When the timer runs out, the node asks the others for their votes.',
    story: raft(5, true),
    parts: [
      {
        text: 'Five nodes start, and none leads. The first whose timer runs out asks whether it could win, then for votes. Three of five are a majority.',
        until: (scene) => leaderOf(scene) !== null,
      },
      {
        text: 'There is a leader. A client writes to it, and it sends each entry to the others. An entry is committed (filled) as soon as a majority has it on disk.',
        until: (scene) => commitOf(leaderOf(scene)) >= 5,
      },
      {
        text: 'Now the leader is killed. Watch the arcs: nobody starts the timers again.',
        act: (player) => player.act('kill', [idOf(leaderOf(player.scene))]),
        until: (scene) => leaderOf(scene) !== null,
      },
      {
        text: 'Another node leads, in a later term. It has every committed entry: nobody votes for a node whose log is behind its own (§5.4.1). The killed node starts again, and follows.',
        act: (player) => {
          for (const { id, life } of player.scene.nodes)
            if (life === 'down') player.act('start', [id])
        },
        until: (scene) =>
          scene.nodes.every(({ core }) => commitOf(leaderOf(scene)) === core?.commitIndex),
      },
    ],
  },
  {
    id: 'split-vote',
    title: 'Split vote',
    about:
      'Two nodes may ask for votes at the same time. If each gets half of them, nobody wins, and the term ends without a leader. Nothing is lost but time, because the next timers are random.',
    story: raft(4),
    parts: [
      {
        text: 'Four nodes, so a majority is three. The timers of n1 and n4 run out at the same moment.',
        act: (player) => {
          player.advanceTo(20)
          player.act('timeout', ['n1'])
          player.act('timeout', ['n4'])
        },
        until: isSplit,
      },
      {
        text: 'Two votes for n1 and two for n4. A node votes once in a term, so this term will never have a leader (§5.2). The next election begins when the first new timer runs out.',
        until: (scene) => leaderOf(scene)?.core?.term === 3,
      },
      {
        text: 'One of them timed out first, and won the next term before the others asked.',
        until: () => true,
      },
    ],
  },
  {
    id: 'stale-leader',
    title: 'A leader that nobody follows any more',
    about:
      'A partition may leave the leader with a minority. It does not know that at first, and still takes requests. None of them can be committed, because that takes a majority.',
    story: raft(5),
    parts: [
      {
        text: 'A leader is elected, and a client writes to it.',
        act: (player) => {
          player.advanceTo(2_000, () => leaderOf(player.scene) !== null)
          player.act('write')
        },
        until: (scene) => scene.nodes.every(({ core }) => (core?.commitIndex ?? 0) >= 4),
      },
      {
        text: 'The network splits: the leader and one follower here, three nodes there. The client still writes to the old leader, which sends the entry to its one follower. Two of five are no majority: the entry stays uncommitted (hollow).',
        act: (player) => {
          const leader = idOf(leaderOf(player.scene))
          const [other = '', ...rest] = othersOf(player.scene, leader)
          player.act('partition', [`${leader}+${other}`, rest.join('+')])
          player.act('write')
        },
        until: (scene) => leadersOf(scene).length === 1 && (leaderOf(scene)?.core?.term ?? 0) > 2,
      },
      {
        text: 'The three have elected a leader of a later term. The old one has heard no majority for an election timeout, and steps down by itself, so that its clients look for another node.',
        act: (player) => player.act('write'),
        until: (scene) => commitOf(leaderOf(scene)) >= 6,
      },
      {
        text: 'The links work again. The old leader hears of the later term. Its uncommitted entry is replaced by what was committed meanwhile (§5.3). Its client had never been told that it was written.',
        act: (player) => player.act('heal'),
        until: (scene) =>
          scene.nodes.every(({ core }) => commitOf(leaderOf(scene)) === core?.commitIndex),
      },
    ],
  },
  {
    id: 'figure-8',
    title: 'Figure 8: on a majority, and still not committed',
    about:
      'The subtlest rule of Raft. An entry of an earlier term may be on a majority of disks and still be overwritten. So a leader counts copies only for entries of its own term; older ones are committed with the first of these (§5.4.2).',
    story: raft(5),
    parts: [
      {
        text: '(a) A leader writes an entry that reaches one other node.',
        act: (player) => {
          player.advanceTo(2_000, () => leaderOf(player.scene) !== null)
          player.advanceTo(player.scene.atMs + 200)
          const leader = idOf(leaderOf(player.scene))
          const [other = '', ...rest] = othersOf(player.scene, leader)
          player.act('partition', [`${leader}+${other}`, rest.join('+')])
          player.act('write')
        },
        until: (scene) => scene.nodes.filter(({ core }) => lastIndex(core) === 3).length === 2,
      },
      {
        text: '(b) That leader is killed. Another node is elected in a later term. Its first entry reaches nobody, because it is killed too.',
        act: (player) => player.act('kill', [idOf(leaderOf(player.scene))]),
        until: (scene) => leaderOf(scene) !== null,
      },
      {
        text: 'That second leader is killed before anybody has heard of its first entry, which is an entry 3 of a later term. (c) The first leader comes back, and one of the two that have its entry is elected.',
        act: (player) => {
          const { scene } = player
          const second = idOf(leaderOf(scene))
          const first = scene.nodes.find(({ life }) => life === 'down')?.id ?? ''
          const [far = '', ...near] = othersOf(scene, second).filter(
            (id) => id !== first && lastIndex(coreOf(scene, id)) < 3,
          )
          const holders = othersOf(scene, second).filter((id) => id !== far && !near.includes(id))
          player.act('partition', [[...holders, ...near].join('+'), far, second])
          // Its entry gets to its own disk.
          player.advanceTo(scene.atMs + 30)
          player.act('kill', [second])
          player.act('start', [first])
        },
        until: (scene) => leaderOf(scene) !== null,
      },
      {
        text: 'The new leader goes on to send entry 3 of the old term to a third node. Its own first entry, number 4, reaches nobody yet.',
        act: (player) => {
          const leader = idOf(leaderOf(player.scene))
          for (const { id } of holdersOf(player.scene))
            if (id !== leader) player.act('cut', [leader, id])
        },
        until: (scene) => holdersOf(scene).length === 3,
      },
      {
        text: 'Entry 3 of the old term is on three of five disks, and the leader knows it. It does not commit it (hollow): it is of an earlier term. (d) That is right, because this leader is killed too, and the second one comes back. Its last entry is of a later term than that of the others, so they vote for it.',
        act: (player) => {
          const leader = idOf(leaderOf(player.scene))
          const second = player.scene.nodes.find(({ life }) => life === 'down')?.id ?? ''
          const others = othersOf(player.scene, leader)
          // Nobody votes before it has missed its leader for an election timeout: until then all stay apart.
          player.act('partition', [leader, ...others])
          player.act('kill', [leader])
          player.act('start', [second])
          player.advanceTo(player.scene.atMs + 500)
          player.act('partition', [leader, others.join('+')])
          // It learns of the others' term first.
          player.act('timeout', [second])
          player.advanceTo(player.scene.atMs + 40)
          player.act('timeout', [second])
        },
        until: (scene) =>
          scene.nodes.every(({ life, core }) => life === 'down' || termAt(core, 3) > 2) &&
          commitOf(leaderOf(scene)) >= 4,
      },
      {
        text: 'Entry 3 of the old term is gone from a majority of disks. No client had been told that it was written. Had the leader in (c) committed it by counting copies, it would have lost an acknowledged write.',
        until: () => true,
      },
    ],
  },
  {
    id: 'view-change',
    title: 'PBFT: a silent primary',
    about:
      'PBFT works although one of four replicas is faulty in any way. The primary proposes, the others check each other in two rounds. If a request waits too long, they change the view, and another replica is the primary.',
    story: PBFT,
    parts: [
      {
        text: 'n1 is the primary of view 0. Each request takes three steps: PRE-PREPARE from the primary, then PREPARE and COMMIT from everybody to everybody.',
        until: (scene) => scene.nodes.every(({ core }) => (core?.commitIndex ?? 0) >= 4),
      },
      {
        text: 'The primary falls silent. A request waits at the others, and their timers run.',
        act: (player) => player.act('behave', ['n1', 'silent']),
        until: (scene) =>
          scene.nodes.some(({ id, core }) => id !== 'n1' && core?.role === 'view-change'),
      },
      {
        text: 'A timer has run out. Replicas ask for view 1, and show what was prepared, so that nothing committed is lost (§4.4).',
        until: (scene) =>
          scene.nodes.filter(({ core }) => core?.term === 1 && core.role !== 'view-change')
            .length >= 3,
      },
      {
        text: 'n2 has opened view 1, and requests are executed again. n1 is still faulty, and nobody needs it.',
        until: (scene) =>
          scene.nodes.filter(({ core }) => (core?.commitIndex ?? 0) >= 6).length >= 3,
      },
    ],
  },
  {
    id: 'too-many-faulty',
    title: 'PBFT: more faulty replicas than it tolerates',
    about:
      'Four replicas tolerate one that is faulty. With two, PBFT promises nothing. Here you see a promise break, which no run with one faulty replica can show.',
    story: PBFT,
    parts: [
      {
        text: 'n1 sends different replicas different batches. The honest three compare what they received, and agree nevertheless.',
        act: (player) => player.act('behave', ['n1', 'equivocate']),
        until: (scene) => scene.nodes.every(({ core }) => (core?.commitIndex ?? 0) >= 4),
      },
      {
        text: 'n2 joins it. Together they can give each of the two honest replicas a quorum for a different batch.',
        act: (player) => player.act('behave', ['n2', 'equivocate']),
        until: (scene) => scene.failure !== null,
      },
    ],
  },
]

function leadersOf(scene: Scene): NodeScene[] {
  return scene.nodes.filter(({ core }) => core?.role === 'leader' || core?.role === 'primary')
}

/** Of the latest term. */
export function leaderOf(scene: Scene): NodeScene | null {
  const latest = Math.max(...scene.nodes.map(({ core }) => core?.term ?? 0))
  return leadersOf(scene).find(({ core }) => core?.term === latest) ?? null
}

function othersOf({ nodes }: Scene, id: string): string[] {
  return nodes.map((node) => node.id).filter((other) => other !== id)
}

function idOf(node: NodeScene | null): string {
  return node?.id ?? 'n1'
}

function coreOf({ nodes }: Scene, id: string): NodeScene['core'] {
  return nodes.find((node) => node.id === id)?.core ?? null
}

/** Of the entry at an index; 0: there is none. */
function termAt(core: NodeScene['core'], index: number): number {
  return core?.log.find((entry) => entry.index === index)?.term ?? 0
}

/** Who has the first leader's entry 3. Nobody has committed it. */
function holdersOf({ nodes }: Scene): NodeScene[] {
  return nodes.filter(({ core }) =>
    core?.log.some(({ index, term }) => index === 3 && term === 2 && core.commitIndex < 3),
  )
}

function commitOf(node: NodeScene | null): number {
  return node?.core?.commitIndex ?? 0
}

function lastIndex(core: NodeScene['core']): number {
  return core?.log.at(-1)?.index ?? 0
}

/** Each of two candidates has half of the votes of a term. */
function isSplit({ nodes }: Scene): boolean {
  const candidates = nodes.filter(({ core }) => core?.role === 'candidate')
  return (
    candidates.length === 2 &&
    candidates.every(
      ({ id }) => nodes.filter(({ core }) => core?.votedFor === id).length === nodes.length / 2,
    )
  )
}
