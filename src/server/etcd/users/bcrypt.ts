/** bcrypt on Node's threads. It is a compiled addon, so it is loaded with the first password. */

import { messageOf } from '../../../base/error-code.js'
import { Code, RpcError } from '../../../rpc/status.js'
import type { Bcrypt } from './passwords.js'

export const bcrypt: Bcrypt = {
  hash: async (password, cost) => (await load()).hash(password, cost),
  compare: async (password, hash) => (await load()).compare(password, hash),
}

async function load(): Promise<typeof import('@node-rs/bcrypt')> {
  try {
    return await import('@node-rs/bcrypt')
  } catch (error) {
    throw new RpcError(
      Code.UNIMPLEMENTED,
      `quorate: passwords need @node-rs/bcrypt: ${messageOf(error)}`,
    )
  }
}
