// The way back of a cluster with users: open while they use etcd's API, closed once one of them uses `quorate.v1`.
import { Client, EtcdClient } from '../../dist/client/index.js'

const DATA_REFUSED = 7
/** More than `--snapshot-count`, so that the release before reads a snapshot of this build. */
const WRITES = 400

export async function upgradeWithUsers(cluster, { before, now, expect, stop }) {
  const { names, endpoints } = cluster
  const all = async (build) => {
    for (const name of names) await cluster.exchange(name, build)
  }
  // The writers have no user.
  await stop()
  const anybody = new EtcdClient({ endpoints })
  await anybody.userAdd('root', 'secret')
  await anybody.roleAdd('root')
  await anybody.userGrantRole('root', 'root')
  await anybody.authEnable()
  anybody.close()
  const login = { endpoints, user: { name: 'root', password: 'secret' } }
  const root = new EtcdClient(login)

  await all(now)
  await root.userAdd('ann', 'hers')
  for (let i = 1; i <= WRITES; i++) await root.put('count', String(i))
  await all(before)
  expect('the value after the way back', String((await root.get('count')).value), String(WRITES))
  expect('the users after the way back', (await root.userList()).users.join(), 'ann,root')

  await all(now)
  const own = new Client(login)
  await own.put('count', '0')
  own.close()
  await root.authDisable()
  root.close()
  const [name] = names
  await cluster.end(name)
  cluster.start(name, before)
  expect('the exit code of the release before', (await cluster.endOf(name)).code, DATA_REFUSED)
  cluster.start(name, now)
  await cluster.healthy(name)
}
