/** `status`. */
import { answered, lookAround, silence } from '../cluster-view.js'
import { EXIT } from '../errors.js'
import { statusJson, statusTable, unseenLines, warningLines } from '../format/status.js'
import { epochLines, suspicionLines } from '../format/status-pbft.js'
import { printTable } from '../format/table.js'
import { print, printJson } from '../output.js'
import { type ClientFlags, withClient } from '../session.js'

interface StatusFlags extends ClientFlags {
  readonly json?: boolean
}

/** Throws CliError if no node answers. */
export async function status(flags: StatusFlags): Promise<number> {
  const seen = await withClient(flags, (client) => lookAround(client, flags))
  if (flags.json === true) printJson(statusJson(seen))
  else {
    const { head, rows } = statusTable(seen)
    printTable(head, rows)
    const notes = [epochLines, suspicionLines, unseenLines, warningLines]
    for (const line of notes.flatMap((linesOf) => linesOf(seen))) print(line)
  }
  if (answered(seen).length > 0) return EXIT.ok
  throw silence(seen)
}
