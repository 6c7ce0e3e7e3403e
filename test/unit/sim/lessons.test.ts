/** The lessons of the playground run as their texts describe. */
import { describe, expect, it } from 'vitest'
import { parseLink, printLink } from '../../../src/sim/play/story.js'
import { StoppedNodeLogs } from '../../../web/playground/down-logs.js'
import { LessonRun, openLesson } from '../../../web/playground/lesson-run.js'
import { LESSONS } from '../../../web/playground/lessons.js'
import {
  linkAt,
  parseLessonStep,
  parsePosition,
  playerAt,
  positionOf,
} from '../../../web/playground/link.js'
import { simplifyEvents } from '../../../web/playground/plain-events.js'

const lessonNamed = (name: string) => LESSONS.find(({ id }) => id === name)!

/** The page at the end of a step: the events that the step has listed, and the logs. */
function endOf(id: string, step: number) {
  const run = openLesson(lessonNamed(id), '')
  const { player } = run
  run.playToEnd(step - 1)
  const { happenings, scene: before } = player
  run.playToEnd(step)
  const { scene } = player
  const all = simplifyEvents(player.happeningsFrom(happenings))
  const down = new StoppedNodeLogs().of(player, scene)
  return {
    all,
    ms: scene.atMs - before.atMs,
    events: all.flatMap(({ node, text, isDetail }) =>
      isDetail ? [] : `${node ?? ''} ${text}`.trim(),
    ),
    entries: (index: number) =>
      scene.nodes.map(({ id, core }) => {
        const entry = (core?.log ?? down[id])?.find((one) => one.index === index)
        return entry === undefined ? '' : `${entry.label}, ${entry.term}, ${entry.stage}`
      }),
  }
}

function reopened({ player, view }: LessonRun): LessonRun {
  const link = linkAt(printLink(player.story), positionOf(player), view)
  const step = parseLessonStep(link)!
  return new LessonRun(lessonNamed(step.id), playerAt(parseLink(link), parsePosition(link)!), step)
}

describe('the lesson', { tags: 'slow' }, () => {
  it('on elections lets a whole timer run out', () => {
    const { ms, events } = endOf('election', 3)
    expect(ms).toBeGreaterThan(300)
    expect(events.at(-1)).toMatch(/asks whether it could win term 3$/)
    expect(events.join()).not.toContain('connection')
  })

  it('on Figure 8 has a write on three disks, known to the leader and uncommitted', () => {
    const { events, entries } = endOf('figure-8', 4)
    const write = 'add 2, 2, stored'
    expect(entries(5)).toEqual([write, write, 'empty, 3, stored', write, ''])
    expect(events).toContain('n1 knows that n2 has its log up to entry 6')
    expect(events).toContain('n1 knows that n4 has its log up to entry 5')
  })

  it('on Figure 8 overwrites that write on every running node', () => {
    const { entries } = endOf('figure-8', 6)
    expect(entries(5)).toEqual(['add 2, 2, stored', ...Array(4).fill('empty, 3, committed')])
  })

  it('on a silent primary has PREPARE from the backups, and COMMIT from all', () => {
    const { all } = endOf('view-change', 1)
    const senders = (type: string) =>
      new Set(all.flatMap(({ text }) => text.match(`from (n.): ${type},`)?.[1] ?? []))
    expect(senders('Prepare')).toEqual(new Set(['n2', 'n3', 'n4']))
    expect(senders('Commit').size).toBe(4)
    expect(all.filter(({ kind }) => kind === 'fault')).toEqual([])
  })

  it('on faulty replicas lists the different batches', () => {
    const { events } = endOf('too-many-faulty', 2)
    expect(events).toContainEqual(expect.stringMatching(/^different batches at 1 in view 0: .*n3/))
    expect(events).toContain('n3 accepts a quorum of commits for 1 from a peer')
  })
})

describe('a lesson', () => {
  it('ends a part that the user has stepped through', { tags: 'slow' }, () => {
    const run = openLesson(lessonNamed('stale-leader'), '').next()
    run.advanceTo(run.player.scene.atMs)
    expect(run.view.isOver).toBe(false)
    while (run.player.scene.atMs < 8_000) run.player.step()
    run.advanceTo(run.player.scene.atMs)
    expect(run.view.isOver).toBe(true)
  })

  it.each(LESSONS)('$id is the same run at any frame rate', { tags: 'slow' }, (lesson) => {
    const atOnce = openLesson(lesson, '')
    atOnce.playToEnd()
    const { scene } = atOnce.player
    let run = openLesson(lesson, '')
    for (const _ of lesson.parts) {
      run = run.next()
      for (let ms = run.player.scene.atMs; !run.view.isOver && ms <= scene.atMs; ms += 2.5)
        run.advanceTo(ms + 2.5)
    }
    expect([run.view, run.player.scene]).toEqual([atOnce.view, scene])
  })

  it('goes on from the end of its step, whatever the user has done since', () => {
    const run = openLesson(lessonNamed('election'), '')
    run.playToEnd(1)
    const { scene } = run.next().player
    run.player.stepBack()
    run.player.act('kill', ['n1'])
    expect(run.next().player.scene).toEqual(scene)
  })

  it.each(LESSONS)('$id can be completed', { tags: 'slow' }, (lesson) => {
    const run = openLesson(lesson, '')
    expect(run.playToEnd()).toBe(true)
    expect(run.player.scene.failure !== null).toBe(lesson.id === 'too-many-faulty')
  })

  it.each(LESSONS)(
    '$id has a link to the begin and end of each step',
    { tags: 'slow' },
    (lesson) => {
      const shown = ({ view, player: { scene, story } }: LessonRun) => ({
        ...{ view, story },
        scene: { ...scene, atMs: Math.round(scene.atMs) },
      })
      let run = openLesson(lesson, '')
      for (const _ of lesson.parts) {
        run = run.next()
        const again = reopened(run)
        expect(shown(again)).toEqual(shown(run))
        for (const one of [run, again]) one.advanceTo(10_000)
        expect([shown(again), shown(reopened(run))]).toEqual([shown(run), shown(run)])
      }
    },
  )
})
