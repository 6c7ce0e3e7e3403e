import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type IncidentFile, openIncident } from '../../../../src/diagnostics/incident/incident.js'
import { RecordedCluster, type RecordedNode } from './cluster.js'

const textsOf = (files: readonly IncidentFile[]) =>
  openIncident(files).episodes.map(({ text }) => text)

/** Returns the names of the leader and its followers. */
function begin() {
  const cluster = new RecordedCluster()
  const { leader, followers } = cluster
  return {
    cluster,
    leader,
    followers,
    a: leader.id,
    others: followers.map(({ id }) => id).join(' and '),
  }
}

describe('the paragraph of an incident', () => {
  it('says that nothing happened after the first election', () => {
    const { cluster, a } = begin()
    cluster.put()
    cluster.run(3_000)
    expect(openIncident(cluster.files)).toMatchObject({
      episodes: [],
      caveats: [],
      calm: `The recordings show no fault in these 4.0 s. ${a} led in term 2.`,
    })
    expect(cluster.nodes.flatMap(({ triggers }) => triggers)).toEqual([])
  })

  it('names the slow disk of a leader, and the writes that waited', () => {
    const { cluster, leader, a } = begin()
    leader.isDiskSlow = true
    cluster.put()
    cluster.run(2_100)
    for (const ms of [1_900, 1_200, 300, 10]) leader.recorder.waited(ms)
    cluster.run(900)
    expect(leader.recorder.isDiskSlow()).toBe(true)
    expect(textsOf(cluster.files)[0]).toContain(`${a}'s disk had not finished a sync after 3.0 s`)
    leader.isDiskSlow = false
    cluster.run(100)
    expect(textsOf(cluster.files)).toEqual([
      `${a} stepped down, because ${a}'s disk took 3.0 s to sync. ${cluster.leader.id} became leader in term 3, 2.0 s after the fault began. 3 writes waited for up to 1.9 s.`,
    ])
    expect(new Set(leader.triggers)).toEqual(new Set(['stepdown', 'wait']))
  })

  it('names the slow disks of the followers if the leader loses its majority', () => {
    const { cluster, followers, a } = begin()
    for (const node of followers) node.isDiskSlow = true
    cluster.put()
    cluster.run(4_500)
    for (const node of followers) node.isDiskSlow = false
    cluster.run(3_000)
    const [b, c] = followers.map(({ id }) => `${id}'s disk took 4.5 s to sync`)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringContaining(
        `${a} heard from no majority and stepped down, because ${b}, and ${c}.`,
      ),
    ])
  })

  it('names a cut link, and says what one recording cannot tell', () => {
    const { cluster, leader, followers, a, others } = begin()
    leader.isCutOff = true
    cluster.run(3_000)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringMatching(
        `^${others} heard nothing from ${a} for 1\\.\\d s, because the links from ${a} to ${others} were cut.* ${cluster.leader.id} became leader in term 3`,
      ),
    ])
    const { episodes, caveats } = openIncident([followers[0]!.file])
    expect(episodes[0]?.text).toContain(`only a recording of ${a} from that time can tell`)
    expect(caveats).toContain(`There is no recording of ${a}.`)
    expect(followers.map(({ triggers }) => triggers[0])).toEqual(['election', 'election'])
  })

  it('names a follower that is cut off while the leader stays', () => {
    const { cluster, followers, a } = begin()
    const follower = followers[0]!
    follower.isCutOff = true
    cluster.run(3_000)
    follower.isCutOff = false
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringMatching(
        `^${follower.id} heard nothing from ${a} for 3\\.\\d s, because the link .* ${a} remained leader.$`,
      ),
    ])
  })

  it.each([
    ['cut off', 'because the links from'],
    ['lost', 'only a recording of'],
  ])(
    'does not take the alarm of a probe for a closed connection if the leader is %s',
    (how, why) => {
      const { cluster, leader, followers, a, others } = begin()
      leader.isCutOff = true
      cluster.run(300)
      const alarm = {
        type: 'Tick',
        now: cluster.nowMs,
        nextDeadline: null,
        disconnected: [a],
      } as const
      for (const node of followers) cluster.give(node, alarm)
      cluster.run(3_000)
      const [text] = textsOf(how === 'lost' ? followers.map(({ file }) => file) : cluster.files)
      expect(text).toMatch(new RegExp(`^${others} heard nothing from ${a} for \\d+ ms.*${why}`))
      expect(text).not.toMatch(/close|killed/)
    },
  )

  it('names a killed leader without its recording', () => {
    const { cluster, leader, a, others } = begin()
    leader.life = 'killed'
    cluster.run(3_000)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringContaining(
        `because ${a} was killed or crashed (${others} saw its connection close)`,
      ),
    ])
  })

  it('names a leader that stood still, and not its disk', () => {
    const { cluster, leader, a } = begin()
    leader.isDiskSlow = true
    cluster.put()
    leader.life = 'paused'
    cluster.run(3_000)
    Object.assign(leader, { life: 'up', isDiskSlow: false })
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringContaining(`because ${a}'s process stalled for 3.0 s`),
    ])
  })

  it('names an end with an error once, and the alarm CORRUPT', () => {
    const { cluster, leader, followers, a } = begin()
    cluster.run(40)
    leader.recorder.alarm('error')
    const last = leader.file
    leader.life = 'killed'
    cluster.run(3_000)
    followers[0]!.recorder.alarm('corrupt')
    expect(textsOf([last, ...cluster.files])).toEqual([
      `${followers[0]!.id} saw the alarm CORRUPT: the states of members differ.`,
      expect.stringContaining(`because ${a} exited with an error (`),
    ])
  })

  it('names a transfer', () => {
    const { cluster, leader, followers, a } = begin()
    const to = followers[0]!.id
    cluster.give(leader, { type: 'TransferLeadership', to })
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringContaining(
        `${a} handed its leadership over, as it does on request and at a stop. ${to} became leader`,
      ),
    ])
  })

  it('says that no leader followed', () => {
    const { cluster, leader, followers } = begin()
    leader.life = 'killed'
    followers[0]!.life = 'killed'
    cluster.run(3_000)
    expect(textsOf(cluster.files)[0]).toMatch(/probably killed.*No recorded node knew a leader/)
  })

  it('tells once what two files of a node both have', () => {
    const { cluster, leader } = begin()
    leader.isCutOff = true
    cluster.run(2_500)
    cluster.leader.recorder.waited(1_500)
    const early = cluster.files
    cluster.run(500)
    expect(textsOf([...early, ...cluster.files])).toEqual(textsOf(cluster.files))
  })
})

function pause(cluster: RecordedCluster, nodes: readonly RecordedNode[], ms: number): void {
  for (const node of nodes) node.life = 'paused'
  cluster.run(ms)
  for (const node of nodes) node.life = 'up'
}

describe('the cause of an incident', () => {
  it('is the event loop if syncs end late because the process is starved', () => {
    const { cluster, leader, a } = begin()
    for (let i = 0; i < 10; i++) {
      leader.isDiskSlow = true
      cluster.put()
      pause(cluster, [leader], 300)
      leader.isDiskSlow = false
      cluster.run(60)
    }
    expect(textsOf(cluster.files)).toEqual([
      `${a}'s event loop was delayed for 3.0 s within 3.5 s, up to 300 ms at a time (at 0 % of a core, so it was suspended, blocked or short of CPU). ${a} remained leader.`,
    ])
    expect(leader.recorder.isDiskSlow()).toBe(false)
  })

  it.each([
    [4, ['stall']],
    [30, ['link', 'stall']],
  ])('is a link only if a starved node had time to read: %i delays', (count, kinds) => {
    const { cluster, followers } = begin()
    const follower = followers[0]!
    follower.isCutOff = true
    for (let i = 0; i < count; i++) {
      pause(cluster, [follower], 300)
      cluster.run(60)
    }
    follower.isCutOff = false
    cluster.run(500)
    expect(
      openIncident(cluster.files)
        .episodes.map(({ cause }) => cause.kind)
        .sort(),
    ).toEqual(kinds)
  })

  it('is the event loop in a recording of 0.3.0 too, which has slow syncs instead', () => {
    const dir = join(import.meta.dirname, 'starved-0.3.0')
    const files = readdirSync(dir).map((name) => ({ name, bytes: readFileSync(join(dir, name)) }))
    const { episodes, nodes } = openIncident(files)
    expect(nodes[0]!.all('sync').length).toBeGreaterThan(0)
    expect(episodes.map(({ cause }) => cause.kind)).toEqual(['stall'])
  })

  it.each([
    [400, 'took 400 ms to apply entry 7'],
    [0, 'event loop was delayed for 400 ms'],
  ])('is an entry only if the process computed: with %i ms of CPU', (cpuMs, words) => {
    const { cluster, leader } = begin()
    pause(cluster, [leader], 400)
    leader.cpuMs += cpuMs
    leader.recorder.applied(7, 400)
    cluster.run(100)
    expect(textsOf(cluster.files)).toEqual([expect.stringContaining(words)])
  })

  it('is unknown for a leader that hung before it was killed', () => {
    const { cluster, leader, a } = begin()
    pause(cluster, [leader], 7_000)
    leader.life = 'killed'
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringMatching(`why ${a} was silent is unknown.*connections closed only after 7`),
    ])
  })

  it('has both followers, with and without their recordings', () => {
    const { cluster, leader, followers, others } = begin()
    pause(cluster, followers, 4_000)
    cluster.run(3_000)
    const titles = (files: IncidentFile[]) =>
      openIncident(files).episodes.map(({ cause }) => cause.title)
    expect(titles(cluster.files)).toEqual([followers.map(({ id }) => `${id} stalled`).join(', ')])
    expect(titles([leader.file])).toEqual([`${others} were silent, cause unknown`])
  })

  it('is unknown for a wait that a short delay, or one follower, cannot explain', () => {
    const { cluster, leader, followers } = begin()
    pause(cluster, [leader], 300)
    cluster.run(3_000)
    leader.recorder.waited(3_300)
    pause(cluster, followers.slice(1), 700)
    leader.recorder.waited(600)
    cluster.run(100)
    expect(textsOf(cluster.files)[0]).toBe(
      '2 writes waited for up to 3.3 s. The recordings do not show why.',
    )
  })

  it('is told once however often it repeats, and the worst one first', () => {
    const { cluster, leader, followers, a } = begin()
    for (const ms of [300, 700, 400]) {
      pause(cluster, followers.slice(1), 600)
      cluster.run(2_000)
      pause(cluster, [leader], ms)
      cluster.run(20)
      leader.recorder.waited(ms)
      cluster.run(2_000)
    }
    expect(textsOf(cluster.files)).toEqual([
      expect.stringMatching(
        `^${a}'s process stalled for 720 ms.* worst of 3 such .* In all, 3 writes`,
      ),
      expect.stringMatching(`^${followers[1]!.id}'s .* worst of 3 such`),
    ])
  })

  it.each([
    ['killed', 'was killed or crashed'],
    ['up', 'its connections closed while'],
  ] as const)(
    'is found after an election without a timeout, if the leader is %s',
    (life, words) => {
      const { cluster, leader, followers, a, others } = begin()
      Object.assign(leader, { life, isCutOff: true })
      for (const node of followers)
        cluster.give(node, {
          type: 'Tick',
          now: cluster.nowMs,
          nextDeadline: null,
          disconnected: [a],
        })
      cluster.run(3_000)
      expect(textsOf(cluster.files)).toEqual([
        expect.stringMatching(
          `^${others} stopped following ${a}, because .*${words}.* \\d+ ms after`,
        ),
      ])
    },
  )

  it.each([
    ['priority', 'to a member with a higher priority'],
    ['full-disk', 'because its disk was full'],
    ['slow-disk', 'because its disk was slow repeatedly'],
    ['slow-event-loop', 'because its event loop was delayed repeatedly'],
  ] as const)('is the reason of a handover: %s', (reason, words) => {
    const { cluster, leader, followers } = begin()
    cluster.give(leader, { type: 'TransferLeadership', to: followers[0]!.id, reason })
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([expect.stringContaining(words)])
  })
})

it.each([false, true])('opens a PBFT recording of 0.7.0, with a replay: %s', (replaysAll) => {
  const dir = join(import.meta.dirname, 'pbft-0.7.0')
  const files = readdirSync(dir).map((name) => ({ name, bytes: readFileSync(join(dir, name)) }))
  const { tracks, episodes } = openIncident(files, { replaysAll })
  expect(episodes.length).toBeGreaterThan(0)
  expect(tracks[0]!.survey.replayedInputs).toBe(replaysAll ? 601 : 0)
})
