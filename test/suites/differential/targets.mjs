// The two servers that get the same requests: etcd, and Quorate in its place. Both are started with etcd's own
// flags.
import { Agent, request as httpRequest } from 'node:http'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'

/** The time after which a request counts as unanswered. */
const ANSWER_MS_MAX = 10_000

export const startEtcd = () => start({ program: 'etcd', nodes: 1 })
export const startQuorate = (nodes) => start({ nodes })

async function start(options) {
  const cluster = await LocalCluster.start(options)
  const { nodes } = cluster
  const agents = nodes.map(() => new Agent({ keepAlive: true, maxSockets: 1 }))
  return {
    ask: (request, turn) =>
      ask(nodes[turn % nodes.length].clientUrl, agents[turn % nodes.length], request),
    alive: () => nodes.every((node) => node.alive),
    async close() {
      for (const agent of agents) agent.destroy()
      await cluster.close()
    },
  }
}

/** `{ status, lines }`: the answer, or the lines of a stream up to the one that the request waits for. */
async function ask(base, agent, { path, body, until }) {
  const { status, text } = await fetchText(base, agent, { path, body, until })
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  return { status, lines: lines.map(parse) }
}

function parse(line) {
  try {
    return JSON.parse(line)
  } catch {
    return { notJson: line }
  }
}

function fetchText(base, agent, { path, body, until }) {
  return new Promise((done, fail) => {
    // The next request must not use an aborted connection.
    const own = until === undefined ? agent : false
    const request = httpRequest(base + path, { method: 'POST', agent: own }, (response) => {
      let text = ''
      response.on('data', (chunk) => {
        text += chunk
        if (until !== undefined && text.endsWith('\n') && hasCome(text, until)) {
          done({ status: response.statusCode, text })
          request.destroy()
        }
      })
      response.on('end', () => done({ status: response.statusCode, text }))
      response.on('error', fail)
    })
    request.setTimeout(ANSWER_MS_MAX, () => request.destroy(new Error('no answer in time')))
    request.on('error', fail)
    request.end(body)
  })
}

/** The event of this revision, or the end of the watch. */
function hasCome(text, revision) {
  return text.includes(`"mod_revision":"${revision}"`) || text.includes('"canceled":true')
}
