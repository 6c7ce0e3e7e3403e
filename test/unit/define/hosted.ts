import { type Log, MACHINE_LOG, SILENT } from '../../../src/base/log.js'
import type { DefinedMachine } from '../../../src/define/index.js'
import type { ApplyContext } from '../../../src/machine/state-machine.js'

/** An instance with a client that calls it directly. Change `context` to change the next command's. */
export function hosted<Values, Functions>(
  definition: DefinedMachine<Values, Functions>,
  log?: Log,
) {
  const logged: unknown[] = []
  const sink = log ?? { ...SILENT, error: ({ err }: { err?: unknown }) => void logged.push(err) }
  const machine = Object.assign(definition.create(), { [MACHINE_LOG]: sink })
  const context: { -readonly [Name in keyof ApplyContext]: ApplyContext[Name] } = {
    index: 1,
    time: 0,
  }
  const client = definition.connect({
    submit: async (bytes) => machine.apply(bytes, context),
    query: async (bytes) => machine.query(bytes, context),
  })
  const apply = (text: string | Uint8Array) => String(machine.apply(Buffer.from(text), context))
  return { machine, client, context, logged, apply }
}
