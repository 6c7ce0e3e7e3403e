// The application of examples/statefulset, whose pods are the members.
import assert from 'node:assert/strict'
import { until } from '../../kubernetes/until.mjs'
import { repeatDuring } from '../cluster.mjs'
import { podsOf } from '../namespace.mjs'

const HEADING = 'An application with embedded nodes'
const PAUSE_MS = 250
const TIMEOUT_MS = 10_000

export async function embedded(namespace) {
  const visited = []
  let attempts = 0
  const request = async (host, method, page) => {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const answer = await fetch(`http://${host}.${namespace.name}.svc:8080/${page}`, {
      method,
      signal,
    })
    const text = await answer.text()
    assert.equal(answer.status, 200, text)
    return text
  }
  const visit = async () => {
    const page = attempts++
    await request('visits', 'POST', page)
    visited.push(page)
  }
  const settled = async (count) => {
    const pods = podsOf('visits', count)
    await namespace.rolledOut('visits', count)
    await until(
      `the voters are ${pods}`,
      async () => String(await votersOf(namespace)) === String(pods),
    )
    const before = visited.length
    await until('visits are counted', () => visited.length > before)
  }

  await namespace.follow(HEADING)
  await repeatDuring([visit], PAUSE_MS, async () => {
    await settled(3)
    await namespace.loseVolumes('visits-0')
    await settled(3)
    for (const count of [5, 3, 5]) {
      // The application ends when its node is removed.
      if (count === 3) namespace.allowRestart('visits-3', 'visits-4')
      const edit = (step) =>
        step
          .replace(podsOf('visits', 5).join(), podsOf('visits', count).join())
          .replace('replicas=5', `replicas=${count}`)
      await namespace.follow(HEADING, { text: 'quorate scale', edit })
      await settled(count)
    }
  })
  for (const pod of podsOf('visits', 5))
    for (const page of visited) {
      const count = await until(`${pod} answers`, () => request(`${pod}.visits-peers`, 'GET', page))
      assert.equal(count, '1\n', `${pod} counts ${count.trim()} visits of /${page}`)
    }
}

async function votersOf(namespace) {
  const { members } = JSON.parse(
    await namespace.sh('kubectl exec visits-1 -- quorate member list --write-out json'),
  )
  return members
    .filter(({ isLearner }) => !isLearner)
    .map(({ name }) => name)
    .sort()
}
