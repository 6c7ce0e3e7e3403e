/** Guided lessons that run the real code. `scenarios/` has the same cases with every message. */
import type { Player } from '../../src/sim/play/player.js'
import type { CoreScene, EntryScene, NodeScene, Scene } from '../../src/sim/play/scene.js'
import type { PlaygroundRun } from '../../src/sim/play/story.js'

export interface Lesson {
  readonly id: string
  readonly title: string
  readonly about: string
  readonly story: Omit<PlaygroundRun, 'build' | 'seed' | 'actions'>
  readonly parts: readonly LessonStep[]
}

export interface LessonStep {
  /** Describes this step. It stays visible during the pause, so it must not anticipate the next. */
  readonly text: string
  act?(player: Player): void
  /** The condition that pauses playback. It is evaluated after each event. */
  until(scene: Scene, player: Player): boolean
  /** Checks the text's other claims when playback pauses. A seed that fails this is not used. */
  claim?(scene: Scene, player: Player): boolean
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
      'In Raft, one leader orders all writes. Every other node has an election timer (the grey arc), which resets whenever it hears from the leader. When the timer expires, the node requests votes from the others.',
    story: raft(5, true),
    parts: [
      {
        text: 'Five nodes start without a leader. The first whose timer expires asks whether it could win (a pre-vote), and then requests votes. Three of five votes, including its own, make it the leader.',
        until: (scene) => leaderOf(scene) !== null,
        claim: (scene, player) => askersFor(player, 2)[0] === leaderOf(scene)?.id,
      },
      {
        text: 'The leader begins its term with an empty entry. A client opens a session and writes. The leader sends each entry to the others, and commits it (filled) as soon as a majority has it on disk.',
        until: (scene) => allHaveCommitted(scene, 4),
      },
      {
        text: 'The leader is paused, as if its machine hung. Watch the arcs: nothing resets the timers. The first one expires, and its node starts a pre-vote.',
        // Pause the leader instead of killing it: closed connections would start an election before
        // any timer expires (PROTOCOL 14).
        act: (player) => player.act('pause', [leaderOf(player.scene)?.id ?? 'n1']),
        until: (_, player) => askersFor(player, 3).length > 0,
      },
      {
        text: 'That node is elected, in a later term. It has every committed entry: no node votes for a candidate whose log is behind its own (§5.4.1).',
        until: (scene) => leaderOf(scene)?.core?.term === 3,
        claim: (scene, player) => askersFor(player, 3)[0] === leaderOf(scene)?.id,
      },
      {
        text: 'The old leader resumes. It learns of the later term, becomes a follower, and receives the entries that it missed.',
        act: (player) => {
          for (const { id, life } of player.scene.nodes)
            if (life === 'paused') player.act('resume', [id])
        },
        until: ({ nodes }) =>
          nodes.every(({ core }) =>
            core?.log.some(({ term, stage }) => term === 3 && stage === 'committed'),
          ),
      },
    ],
  },
  {
    id: 'split-vote',
    title: 'Split vote',
    about:
      'Two nodes may ask for votes at the same time. If each gets half of them, nobody wins, and the term ends without a leader. This only costs time, because the next timeouts are random.',
    story: raft(4),
    parts: [
      {
        text: 'Four nodes, so a majority is three. The timers of n1 and n4 expire at the same moment. Each votes for itself, and gets one more vote. A node votes once in a term, so term 2 will never have a leader (§5.2).',
        act: (player) => {
          player.advanceTo(20)
          player.act('timeout', ['n1'])
          player.act('timeout', ['n4'])
        },
        until: ({ nodes }) => nodes.every(({ core }) => core?.votedFor != null),
        claim: ({ nodes }) =>
          ['n1', 'n4'].every(
            (id) =>
              nodes.filter(({ core }) => core?.term === 2 && core.votedFor === id).length === 2,
          ),
      },
      {
        text: 'Both candidates are denied the other votes, and give up. The new timers have different lengths, so one expires before the others.',
        until: (_, player) => askersFor(player, 3).length > 0,
        claim: (_, player) => ['n1', 'n4'].every((id) => did(player, id, 'follows in term 2')),
      },
      {
        text: 'That node wins term 3 before another one starts an election.',
        until: (scene) => leaderOf(scene) !== null,
        claim: (scene, player) =>
          leaderOf(scene)?.core?.term === 3 && askersFor(player, 3).length === 1,
      },
    ],
  },
  {
    id: 'stale-leader',
    title: 'A leader in a minority partition',
    about:
      'A partition may leave the leader with a minority. It does not know that at first, and still accepts requests. None of them can commit, because that requires a majority.',
    story: raft(5),
    parts: [
      {
        text: 'n1 has been elected. A client opens a session and writes "add 1", which all five commit.',
        act: electAndWrite,
        until: (scene) => allHaveCommitted(scene, 4),
        claim: (scene) => leaderOf(scene)?.id === 'n1',
      },
      {
        text: 'A partition separates n1 and n2 from the other three. The client writes "add 2" to n1, which sends it to n2. Two of five are not a majority: entry 5 stays uncommitted (hollow).',
        act: splitAndWrite,
        until: (scene) => entryOf(coreOf(scene, 'n2'), 5) !== undefined,
      },
      {
        text: 'The other three time out, and elect a leader in a later term. n1 does not know that, so two nodes consider themselves leader.',
        until: (scene) => leaderOf(scene)?.core?.term === 3,
        claim: (scene) => coreOf(scene, 'n1')?.role === 'leader',
      },
      {
        text: 'n1 has not heard from a majority for an election timeout, and steps down. The client sends "add 2" again and finds the new leader, which commits it as entry 6.',
        until: (_, player) => did(player, null, 'add 2: the client has its answer'),
        claim: (scene, player) =>
          did(player, 'n1', 'heard no majority') &&
          entryOf(leaderOf(scene)?.core, 6)?.label === 'add 2',
      },
      {
        text: 'The partition heals, and n1 and n2 learn of the later term. Their uncommitted entry 5 is replaced by that of the new leader (§5.3). No acknowledged write is lost: the client got a response only for entry 6.',
        act: (player) => player.act('heal'),
        until: (scene) => allHaveCommitted(scene, 6),
      },
    ],
  },
  {
    id: 'figure-8',
    title: 'Figure 8: on a majority, and still not committed',
    about:
      'An entry of an earlier term may be on a majority of disks and still be overwritten. So a leader counts copies only for entries of its own term; older ones are committed with the first of these (§5.4.2).',
    story: raft(5),
    parts: [
      {
        text: '(a) n1 leads term 2, and four entries are committed. The network splits, and a client writes "add 2". This entry 5 reaches only n2.',
        act: (player) => {
          electAndWrite(player)
          player.advanceTo(2_000, () => allHaveCommitted(player.scene, 4))
          splitAndWrite(player)
        },
        until: (scene) => entryOf(coreOf(scene, 'n2'), 5) !== undefined,
        claim: (scene) => leaderOf(scene)?.id === 'n1',
      },
      {
        text: '(b) n1 is killed. n4 and n5 elect n3 in term 3. It begins its term with an empty entry: another entry 5.',
        act: (player) => player.act('kill', ['n1']),
        until: (scene) => leaderOf(scene) !== null,
        claim: (scene) => entryOf(coreOf(scene, 'n3'), 5)?.term === 3,
      },
      {
        text: '(c) n3 is cut off and killed, so its entry 5 is only on its own disk. n1 starts again, and n2 and n4 elect it in term 4. Its empty entry is number 6.',
        act: (player) => {
          player.act('partition', ['n1+n2+n4', 'n3', 'n5'])
          // Let n3 sync its entry to disk.
          player.advanceTo(player.scene.atMs + 30)
          player.act('kill', ['n3'])
          player.act('start', ['n1'])
        },
        until: (scene) => leaderOf(scene) !== null,
        claim: (scene) =>
          entryOf(coreOf(scene, 'n1'), 6)?.term === 4 && holdersOf(scene) === 'n1 n2',
      },
      {
        text: 'n1 copies "add 2" to n4. Now it is on three of five disks, and n1 knows it: n2 and n4 have acknowledged it. Yet n1 does not commit it (hollow), because it is from term 2. Entry 6 would commit it, but has not reached n4.',
        // n1 starts to stream entries to n4 when it receives n4's first acknowledgement.
        until: (_, player) => did(player, 'n1', 'streams to n4 from 6'),
        claim: (scene, player) =>
          did(player, 'n1', 'streams to n2 from 7') &&
          holdersOf(scene) === 'n1 n2 n4' &&
          coreOf(scene, 'n1')?.commitIndex === 4,
      },
      {
        text: '(d) n1 is killed before entry 6 arrives, and n3 starts again. Its last entry is from term 3, later than those of n4 and n5, so they elect it.',
        act: (player) => {
          // Nodes vote only after an election timeout without a leader, so isolate them until then.
          player.act('partition', ['n1', 'n2', 'n3', 'n4', 'n5'])
          player.act('kill', ['n1'])
          player.act('start', ['n3'])
          player.advanceTo(player.scene.atMs + 500)
          player.act('partition', ['n1', 'n2', 'n3+n4+n5'])
          // The first timeout only makes n3 learn the others' term.
          player.act('timeout', ['n3'])
          player.advanceTo(player.scene.atMs + 40)
          player.act('timeout', ['n3'])
        },
        until: (scene) => leaderOf(scene) !== null,
        claim: (scene) => leaderOf(scene)?.id === 'n3' && holdersOf(scene) === 'n2 n4',
      },
      {
        text: 'The partition heals. n3 replaces "add 2" with its own entry 5 on n2 and n4, and commits that. The client never got a response. If n1 had counted the copies and responded, an acknowledged write would now be lost.',
        act: (player) => player.act('heal'),
        until: ({ nodes }) =>
          nodes.every(({ life, core }) => life === 'down' || (core?.commitIndex ?? 0) >= 5),
        claim: (scene) =>
          entryOf(coreOf(scene, 'n2'), 5)?.term === 3 &&
          // The client may already have sent its write again.
          entryOf(coreOf(scene, 'n3'), 7) === undefined,
      },
    ],
  },
  {
    id: 'view-change',
    title: 'PBFT: a silent primary',
    about:
      'PBFT works even if one of four replicas is faulty in any way. The primary proposes, and the replicas check each other in two rounds. If a request waits too long, they change the view, and another replica becomes the primary.',
    story: PBFT,
    parts: [
      {
        text: 'n1 is the primary of view 0. Each request takes three phases: PRE-PREPARE from the primary, PREPARE from each backup to all, and COMMIT from all to all.',
        until: (scene) => allHaveCommitted(scene, 3),
      },
      {
        text: 'n1 stops sending, and a client writes. No replica receives its proposal. The client gets no reply, and sends its request to the backups as well. Their timers (the grey arcs) start, and the first one expires.',
        act: (player) => {
          player.act('behave', ['n1', 'silent'])
          player.act('write')
        },
        until: (scene) => backupsOf(scene).some((core) => core?.role === 'view-change'),
        claim: (scene) =>
          entryOf(coreOf(scene, 'n1'), 4) !== undefined &&
          backupsOf(scene).every((core) => entryOf(core, 4) === undefined),
      },
      {
        text: 'The backups send VIEW-CHANGE for view 1 with their prepared batches, so that nothing committed is lost (§4.4). With three such messages, n2 starts the view as its primary, and the others enter it.',
        until: (scene) =>
          backupsOf(scene).every((core) => core?.term === 1 && core.role !== 'view-change'),
      },
      {
        text: 'The pending write is executed in view 1, and the client gets its reply. n1 is still silent, but is not needed: three replicas are a quorum.',
        until: (scene, player) =>
          backupsOf(scene).every((core) => (core?.commitIndex ?? 0) >= 4) &&
          did(player, null, 'add 3: the client has its answer'),
        claim: (scene) => backupsOf(scene).every((core) => core?.term === 1),
      },
    ],
  },
  {
    id: 'too-many-faulty',
    title: 'PBFT: more faulty replicas than it tolerates',
    about:
      'Four replicas tolerate one that is faulty. With two, PBFT guarantees nothing. This lesson shows a safety violation, which cannot occur with one faulty replica.',
    story: PBFT,
    parts: [
      {
        text: 'The primary n1 equivocates: it sends one batch to n3, and a different one to n2 and n4. The two batches have the same request, but different times and so different digests (red).',
        act: (player) => player.act('behave', ['n1', 'equivocate']),
        until: (scene) => backupsOf(scene).every((core) => entryOf(core, 1) !== undefined),
        claim: (scene) => {
          const [n2, n3, n4] = backupsOf(scene).map((core) => entryOf(core, 1)?.digest)
          return n2 === n4 && n2 !== n3
        },
      },
      {
        text: 'Only one of the batches gets a quorum of three. n3 cannot commit its own, and later fetches the other from a peer, with the commits that prove it. The honest replicas thus commit the same batch at index 1. n1 keeps equivocating.',
        until: (scene) => allHaveCommitted(scene, 1),
        claim: (_, player) => did(player, 'n3', 'accepts Q commits for 1 '),
      },
      {
        text: 'n2 equivocates too. Together they give each of the two honest replicas a quorum for a different batch. n3 and n4 commit different batches at one index (red): agreement is broken.',
        act: (player) => player.act('behave', ['n2', 'equivocate']),
        until: (scene) => scene.failure !== null,
        claim: (scene) =>
          coreOf(scene, 'n3')?.log.some(({ index, stage, digest }) => {
            const other = entryOf(coreOf(scene, 'n4'), index)
            return stage === 'committed' && other?.stage === stage && other.digest !== digest
          }) === true,
      },
    ],
  },
]

/** Forces the election of n1, so that the text can name the nodes. */
function electAndWrite(player: Player): void {
  player.advanceTo(20)
  player.act('timeout', ['n1'])
  player.advanceTo(2_000, () => leaderOf(player.scene) !== null)
  player.act('write')
}

function splitAndWrite(player: Player): void {
  player.act('partition', ['n1+n2', 'n3+n4+n5'])
  player.act('write')
}

/** Returns the leader of the latest term, if there is one. */
function leaderOf({ nodes }: Scene): NodeScene | null {
  const latest = Math.max(...nodes.map(({ core }) => core?.term ?? 0))
  return nodes.find(({ core }) => core?.role === 'leader' && core.term === latest) ?? null
}

function coreOf({ nodes }: Scene, id: string): CoreScene | null {
  return nodes.find((node) => node.id === id)?.core ?? null
}

/** Returns the backups of view 0. */
function backupsOf({ nodes }: Scene): (CoreScene | null)[] {
  return nodes.slice(1).map(({ core }) => core)
}

function entryOf(core: CoreScene | null | undefined, index: number): EntryScene | undefined {
  return core?.log.find((entry) => entry.index === index)
}

function allHaveCommitted({ nodes }: Scene, index: number): boolean {
  return nodes.every(({ core }) => (core?.commitIndex ?? 0) >= index)
}

/** The running nodes that have the first leader's entry 5 on disk, uncommitted. */
function holdersOf({ nodes }: Scene): string {
  const holders = nodes.filter(({ core }) => {
    const entry = entryOf(core, 5)
    return entry?.term === 2 && entry.stage === 'stored'
  })
  return holders.map(({ id }) => id).join(' ')
}

/** Whether an event of this node starts with these words. A null id means the client. */
function did(player: Player, id: string | null, words: string): boolean {
  return player.happeningsFrom(0).some(({ node, text }) => node === id && text.startsWith(words))
}

/** Returns the nodes that started a pre-vote for this term, in order. */
function askersFor(player: Player, term: number): string[] {
  const words = `asks whether it could win term ${term}`
  return player.happeningsFrom(0).flatMap(({ node, text }) => (text === words ? (node ?? []) : []))
}
