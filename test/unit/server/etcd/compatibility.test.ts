/** docs/reference/etcd-compatibility.md lists the methods that the server does not have. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import type { CallContext, Route } from '../../../../src/rpc/types.js'
import { bcrypt } from '../../../../src/server/etcd/users/bcrypt.js'
import { Member } from './member.js'

const PAGE = resolve(import.meta.dirname, '../../../../docs/reference/etcd-compatibility.md')

const CONTEXT: CallContext = {
  certificate: null,
  peer: 'test',
  remainingMs: () => 1_000,
  yieldTurn: () => Promise.resolve(),
  cancelled: false,
  onCancelled: () => {},
  metadata: () => undefined,
  setTrailer: () => {},
}

const member = new Member(null, undefined, undefined, bcrypt)
const ID = member.ids.memberOf('n1')
/** Valid requests for methods that would reject an empty one, or wait for a lock without a name. */
const SAMPLES: Readonly<Record<string, object>> = {
  'Cluster.MemberAdd': { peerURLs: ['http://127.0.0.1:3'] },
  'Cluster.MemberRemove': { ID },
  'Cluster.MemberUpdate': { ID, peerURLs: ['http://127.0.0.1:3'] },
  'Cluster.MemberPromote': { ID },
  'Auth.UserAdd': { name: 'u', password: 'p' },
  'Auth.RoleAdd': { name: 'r' },
  'Election.Campaign': { name: Uint8Array.of(1), lease: '0', value: new Uint8Array(0) },
}

/** Whether the server implements the method. */
async function answers(method: string, route: Route): Promise<'works' | 'not yet'> {
  if (route.kind === 'stream') {
    let failed: RpcError | null = null
    const nothing = () => {}
    const stream = { onMessage: nothing, onEnd: nothing, onClose: nothing, onDrain: nothing }
    route.handler({ ...stream, fail: (error: RpcError) => (failed = error) } as never, CONTEXT)
    return (failed as RpcError | null)?.code === Code.UNIMPLEMENTED ? 'not yet' : 'works'
  }
  try {
    const { request } = route.method
    await route.handler(SAMPLES[method] ?? request.decode(new Uint8Array(0)), CONTEXT)
  } catch (error) {
    if (!(error instanceof RpcError)) throw error
    if (error.code === Code.UNIMPLEMENTED) return 'not yet'
  }
  return 'works'
}

it('the page lists the methods that are not served yet, and no others', {
  tags: 'slow',
}, async () => {
  const listed: string[] = []
  for (const line of readFileSync(PAGE, 'utf8').split('\n')) {
    const method = /^\| ([A-Za-z]+\.[A-Za-z]+) \| not yet \|/.exec(line)?.[1]
    if (method !== undefined) listed.push(method)
  }
  const missing: string[] = []
  for (const route of member.routes) {
    const method = route.method.path
      .replace(/^\/(etcdserverpb|v3lockpb|v3electionpb)\./, '')
      .replace('/', '.')
    if ((await answers(method, route)) === 'not yet') missing.push(method)
  }
  expect(member.routes.length).toBe(49)
  expect(listed.sort()).toEqual(missing.sort())
})
