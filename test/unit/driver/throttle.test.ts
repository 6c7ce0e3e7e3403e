import { expect, it } from 'vitest'
import { Throttle } from '../../../src/replica/driver/throttle.js'

function rig() {
  const timers: (() => void)[] = []
  const sent: string[] = []
  const throttle = new Throttle<{ type: string; text: string }>(
    { soon: () => {}, after: (_ms, task) => void timers.push(task) },
    (to, { text }) => sent.push(`${to} ${text}`),
  )
  const offer = (to: string, text: string) => throttle.offer(to, { type: 'Append', text })
  return { throttle, offer, timers, sent: () => sent.splice(0), wait: () => timers.shift()?.() }
}

it('sends the first message to each peer at once, and the last one when the period ends', () => {
  const t = rig()
  for (const text of ['a', 'b', 'c']) for (const to of ['n2', 'n3']) t.offer(to, text)
  expect([t.sent(), t.timers.length]).toEqual([['n2 a', 'n3 a'], 1])
  t.wait()
  expect(t.sent()).toEqual(['n2 c', 'n3 c'])
})

it('drops a waiting message for one of its type, and sends it before one of another', () => {
  const t = rig()
  t.offer('n2', 'a')
  t.offer('n2', 'b')
  t.throttle.flushBefore('n2', { type: 'Append', text: '' })
  t.offer('n2', 'c')
  t.throttle.flushBefore('n3', { type: 'Reply', text: '' })
  expect(t.sent()).toEqual(['n2 a'])
  t.throttle.flushBefore('n2', { type: 'Reply', text: '' })
  t.wait()
  expect(t.sent()).toEqual(['n2 c'])
})

it('needs no timer and delays nothing after a quiet period', () => {
  const t = rig()
  t.offer('n2', 'a')
  t.wait()
  t.wait()
  expect(t.timers).toEqual([])
  t.offer('n2', 'b')
  expect(t.sent()).toEqual(['n2 a', 'n2 b'])
})

it('sends nothing after the stop', () => {
  const t = rig()
  t.offer('n2', 'a')
  t.offer('n2', 'b')
  t.throttle.stop()
  t.wait()
  expect([t.sent(), t.timers]).toEqual([['n2 a'], []])
})
