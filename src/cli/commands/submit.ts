/** `submit`: sends raw bytes to an application's state machine. */
import { fromHex, toHex } from '../../base/bytes.js'
import { usageError } from '../errors.js'
import { bytesJson } from '../format/pairs.js'
import { print, printBytes } from '../output.js'
import { readStdin } from '../session.js'
import { runWrite, type WriteFlags } from '../write.js'
import { consistencyOf } from './kv.js'

interface SubmitFlags extends WriteFlags {
  readonly hex?: boolean
  readonly query?: boolean
  readonly consistency: string
}

export async function submit(text: string, flags: SubmitFlags): Promise<void> {
  if (flags.trace === true && flags.query === true)
    throw usageError('--trace: queries cannot be traced, so omit --query')
  const bytes = await bytesOf(text, flags.hex === true)
  const consistency = consistencyOf(flags.consistency)
  await runWrite(flags, {
    send: (client) =>
      flags.query === true ? client.query(bytes, { consistency }) : client.submit(bytes),
    json: (answer) => ({ ...bytesJson('answer', answer), answerHex: toHex(answer) }),
    print: (answer) => (flags.hex === true ? print(toHex(answer)) : printBytes(answer)),
  })
}

async function bytesOf(text: string, hex: boolean): Promise<Uint8Array> {
  if (text === '-') return await readStdin()
  if (!hex) return Buffer.from(text)
  const bytes = fromHex(text)
  if (bytes === null)
    throw usageError(`--hex: expected pairs of hex digits, got ${JSON.stringify(text)}`)
  return bytes
}
