/** `quorate tables dashboard`: serves the "Tables" tab for an application without a client port. */
import { resolve } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { readHolder } from '../../client/holder.js'
import { pagesFolder } from '../../node/pages.js'
import { serveTablesPage } from '../../server/dashboard/tables-page.js'
import { CliError, complain, EXIT } from '../errors.js'
import { note, print } from '../output.js'
import { handleSignals } from '../signals.js'
import { escapeLine, json, type TablesFlags, withTables } from './session.js'

interface Flags extends TablesFlags {
  readonly port: number
  readonly readOnly?: boolean
}

export function dashboard(flags: Flags): Promise<void> {
  const { dataDir, endpoints, port, tablesPrefix: prefix } = flags
  return withTables(flags, async ({ tables }) => {
    const page = await serveTablesPage({
      ...{ tables, prefix, port, folder: pagesFolder() },
      place: dataDir === undefined ? endpoints : resolve(dataDir),
      mayWrite: flags.readOnly !== true,
      isBorrowed: () => dataDir !== undefined && readHolder(dataDir)?.offer?.isBorrowed === true,
      onError: (error, path) => complain(`${path}: ${escapeLine(messageOf(error))}`),
    }).catch((error: unknown) => {
      const why = systemCode(error) === 'EADDRINUSE' ? 'it is in use' : messageOf(error)
      throw new CliError(
        EXIT.generic,
        `cannot listen on port ${port}: ${why}; choose another --port`,
      )
    })
    const stopped = new Promise((stop) => handleSignals(['SIGINT', 'SIGTERM'], () => stop(null)))
    print(flags.json === true ? json({ url: page.url }) : page.url)
    note('Open this address in a browser on this machine. Ctrl-C stops the server.')
    await stopped
    page.close()
  })
}
