/** `machine call`: calls a command or query of a defined state machine, without its module. */
import { messageOf } from '../../base/error-code.js'
import type { Client } from '../../client/client.js'
import { decodeResult, encodeCall, NAME, textOf } from '../../define/encoding.js'
import { MachineError } from '../../define/errors.js'
import { usageError } from '../errors.js'
import { printJson } from '../output.js'
import { withSubmitter } from '../session.js'
import { runWrite, type WriteFlags } from '../write.js'
import { consistencyOf } from './kv.js'

const TIMESTAMP = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/

interface CallFlags extends WriteFlags {
  readonly consistency: string
}

type Outcome = { readonly result: unknown } | MachineError

export async function call(name: string, words: string[], flags: CallFlags): Promise<void> {
  const bytes = callOf(name, words)
  const consistency = consistencyOf(flags.consistency)
  // Try a query first: it has no effect, and no command has the name of a query.
  const query = async (client: Client): Promise<Uint8Array | null> => {
    const response = await client.query(bytes, { consistency })
    return textOf(response) === 'unknown' ? null : response
  }
  const isTraced = flags.trace === true
  if (isTraced && (await withSubmitter(flags, query)) !== null)
    throw usageError(`--trace: ${name} is not a command, and only commands can be traced`)
  const outcome = await runWrite<Outcome>(flags, {
    send: async (client) =>
      outcomeOf(name, (isTraced ? null : await query(client)) ?? (await client.submit(bytes))),
    json: (one) =>
      one instanceof MachineError
        ? { error: { reason: one.reason, message: one.message, code: one.code } }
        : one,
    print: (one) => 'result' in one && one.result !== undefined && printJson(one.result),
  })
  if (outcome instanceof MachineError) throw outcome
}

function outcomeOf(name: string, response: Uint8Array): Outcome {
  try {
    return { result: decodeResult(name, response) }
  } catch (error) {
    if (error instanceof MachineError) return error
    throw usageError(`cannot call ${name}: the cluster runs no defined state machine`)
  }
}

function callOf(name: string, words: readonly string[]): Uint8Array {
  if (!NAME.test(name)) throw usageError(`${JSON.stringify(name)} is not the name of a function`)
  try {
    return encodeCall({ name, args: words.map(argumentOf) })
  } catch (error) {
    throw usageError(messageOf(error))
  }
}

/** Parses JSON, a UTC timestamp as a Date, and any other word as a string. */
function argumentOf(word: string): unknown {
  if (TIMESTAMP.test(word)) {
    const date = new Date(word)
    // Compare the day, because Date turns February 30 into a day of March.
    if (date.toJSON()?.startsWith(word.slice(0, 10))) return date
    throw new TypeError(`${word} is not a valid timestamp`)
  }
  if (/^-?[1-9]\d*$/.test(word) && !Number.isSafeInteger(Number(word)))
    throw new TypeError(`${word} is too large for a number; for a string, write '"${word}"'`)
  try {
    return JSON.parse(word)
  } catch (error) {
    if (/^["[{]/.test(word)) throw new TypeError(`${word} is not JSON: ${messageOf(error)}`)
    return word
  }
}
