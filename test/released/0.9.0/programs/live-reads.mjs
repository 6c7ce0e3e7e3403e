// A defined machine: a live read, a reversed list, and the replay check of a changed command.
import { createNode } from 'quorate'
import { defineMachine, stateMap } from 'quorate/machine'

const votesOf = (weight) =>
  defineMachine({
    name: 'votes',
    state: { counts: stateMap() },
    commands: { vote: ({ counts }, name) => counts.set(name, (counts.get(name) ?? 0) + weight) },
    queries: { list: ({ counts }, range) => counts.entries(range) },
  })
const [votes, doubled] = [votesOf(1), votesOf(2)]
const options = { dataDir: 'data' }

const machine = votes.create()
const first = await createNode({ ...options, machine })
const { vote, list } = votes.connect(first)
for await (const count of machine.watch(({ counts }) => counts.get('tea') ?? 0)) {
  console.log('tea has', count)
  if (count === 2) break
  await vote('coffee')
  await vote('tea')
}
await vote('water')
console.log(JSON.stringify(await list({ reverse: true, limit: 2 })))
await first.close()

async function restart(extra) {
  const node = await createNode({ ...options, ...extra, machine: doubled.create() })
  try {
    return JSON.stringify(await doubled.connect(node).list({}))
  } finally {
    await node.close().catch(() => {})
  }
}
console.log(await restart({}).catch((error) => `${error.name}, caused by ${error.cause.kind}`))
console.log(await restart({ acceptReplayedState: true }))
