// `close({ archived: true })`: the archive has the last write, and tables without an archive reject the option.
import { openTables, table } from 'quorate/tables'

const layout = { orders: table() }

const db = openTables({ dataDir: 'first', archive: 'archive' }, layout)
await db.write(({ orders }) => orders.set('last', { total: 12 }))
await db.close({ archived: true })

const restored = openTables({ dataDir: 'second', restoreFrom: 'archive' }, layout)
console.log(JSON.stringify(await restored.read(({ orders }) => orders.list())))
await restored.close({ archived: true }).catch(({ kind }) => console.log(kind))
