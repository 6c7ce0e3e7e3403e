/** The lessons of the playground run as their texts describe. */
import { describe, expect, it } from 'vitest'
import { newPlayer } from '../../../src/sim/play/player.js'
import { parseLink, printLink } from '../../../src/sim/play/story.js'
import { openLesson } from '../../../web/playground/lesson-run.js'
import { LESSONS } from '../../../web/playground/lessons.js'

describe('a lesson', () => {
  it('ends a part that the user has stepped through', () => {
    const run = openLesson(LESSONS.find(({ id }) => id === 'stale-leader')!, '')
    run.begin()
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
    const run = openLesson(lesson, '')
    for (const _ of lesson.parts) {
      run.begin()
      for (let ms = run.player.scene.atMs; !run.view.isOver && ms <= scene.atMs; ms += 2.5)
        run.advanceTo(ms + 2.5)
    }
    expect([run.view, run.player.scene]).toEqual([atOnce.view, scene])
  })

  it.each(LESSONS)('$id can be completed, and reproduced from its link', (lesson) => {
    const run = openLesson(lesson, '')
    const { player } = run
    run.playToEnd()
    expect(run.view).toMatchObject({ part: lesson.parts.length, isOver: true })
    const isMeantToBreak = lesson.id === 'too-many-faulty'
    expect(player.scene.failure !== null).toBe(isMeantToBreak)
    const again = newPlayer(parseLink(printLink(player.story)))
    again.seek(player.scene.event)
    expect(again.scene.traceHash).toBe(player.scene.traceHash)
  })
})
