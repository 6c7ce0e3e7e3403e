import { describe, expect, it } from 'vitest'
import { type IncidentFile, openIncident } from '../../../src/replica/incident/incident.js'
import { RecordedCluster } from './cluster.js'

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
    cluster.run(2_500)
    for (const node of followers) node.isDiskSlow = false
    cluster.run(3_000)
    const [b, c] = followers.map(({ id }) => `${id}'s disk took 2.5 s to sync`)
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
      expect.stringContaining(`because ${a}'s process stood still for 3.0 s`),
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
      expect.stringContaining(`because ${a} ended with an error (`),
      `${followers[0]!.id} saw the alarm CORRUPT: the states of members differ.`,
    ])
  })

  it('names a transfer', () => {
    const { cluster, leader, followers, a } = begin()
    const to = followers[0]!.id
    cluster.give(leader, { type: 'TransferLeadership', to })
    cluster.run(500)
    expect(textsOf(cluster.files)).toEqual([
      expect.stringContaining(
        `${a} handed its leadership over, as it does on request, at a stop and with a full disk. ${to} became leader`,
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
