// For `--import` in each PBFT replica. A replica with PARTY_SEED is a faulty primary: once it has received a transaction
// of that key, it puts 64 copies at the head of each batch. Responses of 1 KiB then displace all other commands.
import { principalOf } from '../../../dist/consensus/auth.js'
import { signRequests } from '../../../dist/consensus/authentication/sealed.js'
import { pbft } from '../../../dist/consensus/pbft/index.js'
import { nodeSuite } from '../../../dist/crypto/node.js'
import { CommandTag } from '../../../dist/machine/kv/commands.js'
import { MACHINE_LIMITS } from '../../../dist/machine/limits.js'

const COPIES = 64
const TICKS_PER_BATCH = 50
const { PARTY_SEED } = process.env

// With the real limit, four replicas on a busy machine take so long for a batch that they change the view.
MACHINE_LIMITS.entryAnswerBytesMax = COPIES * 1024

function fillBatches(core) {
  const signer = nodeSuite.signer(Buffer.from(PARTY_SEED, 'hex'))
  const isModel = ({ auth, command }) =>
    Buffer.compare(principalOf(auth), signer.publicKey) === 0 && command[0] === CommandTag.TXN
  const step = core.step.bind(core)
  const party = { suite: nodeSuite, clusterId: core.state.options.clusterId, epoch: 0, signer }
  const held = []
  let [model, seq, ticks] = [undefined, 0, 0]
  const copy = () => ({ ...model, ackedThrough: seq, seq: ++seq })
  core.step = (input) => {
    if (core.state.primary === null) return step(input)
    const { type, requests } = input.type === 'Receive' ? input.message : input
    const hasRequests = type === 'Propose' || type === 'Forward'
    if (model === undefined) {
      const found = hasRequests ? requests.find(isModel) : undefined
      if (found !== undefined) {
        model = { session: found.session, command: Uint8Array.from(found.command) }
        seq = found.seq
      }
      return step(input)
    }
    if (hasRequests) {
      held.push(...requests)
      return []
    }
    const effects = [...step(input)]
    if (type !== 'Tick' || ++ticks % TICKS_PER_BATCH !== 0) return effects
    const copies = signRequests(party, Array.from({ length: COPIES }, copy))
    return [...effects, ...step({ type: 'Propose', requests: [...copies, ...held.splice(0)] })]
  }
}

const { recover } = pbft
pbft.recover = (...args) => {
  const recovered = recover(...args)
  if (PARTY_SEED !== undefined) fillBatches(recovered.core)
  return recovered
}
