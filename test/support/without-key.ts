/** Asks a PBFT replica of a test for everything that its ports offer, as a caller without a key. */
import { request as httpRequest } from 'node:http'
import { connect } from 'node:http2'
import { request as httpsRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { expect } from 'vitest'
import { Writer } from '../../src/base/varint.js'
import { genesisText } from '../../src/consensus/genesis.js'
import type { ClusterKeys } from '../../src/crypto/cluster-file.js'
import { RangeRequest } from '../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Hello } from '../../src/gen/quorate/peer/v1/peer.js'
import { CommandTag, encodeCommand } from '../../src/machine/kv/commands.js'
import { makeHello } from '../../src/rpc/communicator/handshake.js'
import { peer, quorate } from '../../src/rpc/services.js'
import { Code } from '../../src/rpc/status.js'
import { PAGE_HEADER } from '../../src/server/dashboard/access.js'
import { HTTP_RULES, RULES } from '../../src/server/methods.js'

interface Port {
  readonly url: string
  readonly ca?: string | undefined
}

const REFUSALS: readonly number[] = [Code.PERMISSION_DENIED, Code.UNIMPLEMENTED]
/** From the key `\0` on, without an end. */
const ALL_KEYS = RangeRequest.decode(Uint8Array.of(10, 1, 0, 18, 1, 0))

/** `stored`: a text that is in the store's keys and values. */
export async function expectNoData(port: Port, stored: string): Promise<void> {
  const query = encodeCommand(CommandTag.RANGE, RangeRequest.encode(ALL_KEYS).finish())
  const command = {
    session: 1,
    seq: 1,
    ackedThrough: 0,
    command: query,
    readOnly: true,
    timeoutMs: 0,
  }
  // These methods look for a signature in their messages.
  const requests: Record<string, Uint8Array> = {
    [quorate.submitCommand.path]: quorate.submitCommand.request.encode({ command }),
    [quorate.submitCommands.path]: quorate.submitCommands.request.encode({
      commands: [command],
      listen: [],
    }),
    [quorate.confirmBackup.path]: quorate.confirmBackup.request.encode({
      step: { $case: 'claim', value: { id: new Uint8Array(16), signature: new Uint8Array(0) } },
    }),
  }
  const served: string[] = []
  for (const path of RULES.keys()) {
    const { code, body } = await call(port, path, requests[path])
    expect(body, path).not.toContain(stored)
    if (path in requests) expect(body).toMatch(/sign|claim.*malformed/)
    else if (!REFUSALS.includes(code)) served.push(path)
  }
  for (const path of [...Object.keys(HTTP_RULES), '/v3/kv/range']) {
    const { status, body } = await ask(port, path)
    expect(body, path).not.toContain(stored)
    if (![401, 403, 501].includes(status)) served.push(path)
  }
  expect(served).toEqual([
    ...[quorate.status.path, quorate.diagnose.path],
    ...['/version', '/health', '/livez', '/readyz', '/metrics', '/dashboard/cluster'],
  ])
}

/** Asks n1 for its state in the name of n2, with all that the cluster file and a status show. */
export async function expectNoState(port: Port, cluster: ClusterKeys, uid: string): Promise<void> {
  const of = { clusterId: cluster.clusterId, genesis: genesisText(cluster.genesis), uid }
  const self = { ...of, nodeId: 'n2', incarnation: 1, protocol: 'pbft', groupId: 0 } as const
  const hello = Hello.encode(makeHello(self, 'n1', () => new Uint8Array(0))).finish()
  // The Hello is field 1 of both requests.
  const message = new Writer(1024).byte(10).chunk(hello).finish()
  for (const { path } of [peer.state, peer.exchange])
    expect((await call(port, path, message)).body).toMatch(/prove|proof/)
}

async function call({ url, ca }: Port, path: string, message: Uint8Array = new Uint8Array(0)) {
  const session = connect(url, { ca })
  try {
    const headers: Record<string, unknown> = {}
    const stream = session.request({
      ...{ ':method': 'POST', ':path': path },
      ...{ 'content-type': 'application/grpc', te: 'trailers' },
    })
    for (const event of ['response', 'trailers'])
      stream.on(event, (some) => Object.assign(headers, some))
    const head = Buffer.alloc(5)
    head.writeUInt32BE(message.length, 1)
    stream.end(Buffer.concat([head, message]))
    const body = await text(stream)
    return { code: Number(headers['grpc-status']), body: `${body} ${headers['grpc-message']}` }
  } finally {
    session.destroy()
  }
}

function ask({ url, ca }: Port, path: string): Promise<{ status: number; body: string }> {
  const isPost = path.lastIndexOf('/') > 0
  const options = {
    ca,
    agent: false,
    method: isPost ? 'POST' : 'GET',
    headers: { [PAGE_HEADER]: '1' },
  }
  const request = ca === undefined ? httpRequest : httpsRequest
  return new Promise((resolve, reject) => {
    request(url + path, options, async (response) =>
      resolve({ status: response.statusCode ?? 0, body: await text(response) }),
    )
      .on('error', reject)
      .end(isPost ? '{}' : undefined)
  })
}
