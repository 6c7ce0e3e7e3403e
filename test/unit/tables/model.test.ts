/** The model of test/suites/model against three instances on one store in memory. */
import { expect, it } from 'vitest'
import {
  type Answer,
  type Any,
  answerTo,
  type Call,
  follow,
  layoutOf,
  type Release,
  SHORT_MS,
} from '../../suites/model/program.ts'
import { PREFIX, replay } from '../../suites/model/replay.ts'
import { SharedStore, warnings } from './support.js'

const ROUNDS = process.env.QUORATE_TESTS === 'all' ? 600 : 30

it('instances with three releases of a schema agree with a Map', { tags: 'slow' }, async () => {
  warnings()
  const store = new SharedStore()
  const history = store.watch(Buffer.from(PREFIX), new AbortController())
  let [seed, now] = [Number(process.env.FIRST_SEED || 1), 1_000]
  const open = (release: Release) => ({ release, db: store.open(layoutOf(release), () => now) })
  const next = (kind: Call['kind'], release: Release) => ({
    kind,
    release,
    seed: seed++,
    calledAt: now,
  })
  const instances = [open(1), open(2), open(3)]
  await instances[2]!.db.read(({ users }: Any) =>
    Promise.all([users.by.email.count(), users.by.team.count()]),
  )

  const rewriters = [open(2), open(3)]
  const answers: Answer[] = []
  const followed = instances.map(({ db, release }) =>
    follow(db, next('live', release), (answer) => answers.push(answer)),
  )
  for (let round = 0; round < ROUNDS; round++, now += SHORT_MS / 2) {
    const kinds = ['write', 'write', 'read', 'write'] as const
    const calls = instances.flatMap(({ db, release }) =>
      kinds.map((kind) => answerTo(db, next(kind, release))),
    )
    await rewriters[round % 8]?.db.rewrite('users')
    answers.push(...(await Promise.all(calls)))
  }
  await Promise.all([...instances.map(({ db }) => db.close()), ...followed])

  expect(Object.values(await replay(open(3).db, history, answers))).not.toContain(0)
  expect(answers.filter(({ error = 'Duplicate' }) => error !== 'Duplicate')).toEqual([])
  expect(store.errors).toEqual([])
})
