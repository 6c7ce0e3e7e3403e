/** bcrypt on Node's thread pool. It is a native addon, so it is loaded on first use. */

import { messageOf } from '../../../base/error-code.js'
import { requireInstalled } from '../../../os/package-files.js'
import { Code, RpcError } from '../../../rpc/status.js'
import type { Bcrypt } from './passwords.js'

export const bcrypt: Bcrypt = {
  hash: async (password, cost) => load().hash(password, cost),
  compare: async (password, hash) => load().compare(password, hash),
}

function load(): Bcrypt {
  try {
    return requireInstalled('@node-rs/bcrypt') as Bcrypt
  } catch (error) {
    throw new RpcError(
      Code.UNIMPLEMENTED,
      `quorate: passwords need @node-rs/bcrypt: ${messageOf(error)}`,
    )
  }
}
