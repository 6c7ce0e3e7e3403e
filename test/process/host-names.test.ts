import { get } from 'node:http'
import { resolve } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'

it('bin/etcd on a wildcard address lists the names that it answers, and refuses others', async () => {
  const cluster = await LocalCluster.create({ nodes: 1, program: resolve('bin/etcd') })
  onTestFinished(() => cluster.close())
  const node = cluster.node('n1')
  const wildcard = ['--listen-client-urls', `http://0.0.0.0:${node.clientPort}`]
  await node.restart({ flags: [...wildcard, '--host-whitelist', 'db.shop.svc'] })
  const statusAs = (host: string) =>
    new Promise((done, fail) =>
      get(`${node.clientUrl}/version`, { headers: { host } }, (answer) =>
        done(answer.resume().statusCode),
      ).on('error', fail),
    )
  expect(await node.process.logs(/(?<=and the names )[^:]+/)).toBe('localhost, db.shop.svc')
  const hosts = ['localhost', 'db.shop.svc:2379', 'db.shop.svc.:2379', 'db', 'db.shop.svc.example']
  expect(await Promise.all(hosts.map(statusAs))).toEqual([200, 200, 200, 403, 403])
})
