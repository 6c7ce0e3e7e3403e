/** PBFT cores with real keys, each behind a keyring as in a node: unsigned messages have no effect. */
import { describe, expect, it } from 'vitest'
import { coreCrypto, Keyring } from '../../../src/consensus/authentication/keyring.js'
import { type SigningIdentity, signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Request } from '../../../src/consensus/contract.js'
import type { NodeId } from '../../../src/consensus/ids.js'
import type { Message, Options } from '../../../src/consensus/pbft/index.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { signerOf } from '../../support/keys.js'
import { CLUSTER_ID, PbftCluster, type PbftFlight } from '../../support/pbft-cluster.js'

const IDS = ['n1', 'n2', 'n3', 'n4']
const SIGNERS = new Map(IDS.map((id, i) => [id, signerOf(i + 1)]))
const CLIENT = signerOf(9)
const VOICE: SigningIdentity = { suite: nodeSuite, signer: CLIENT, clusterId: CLUSTER_ID, epoch: 0 }

class RealCluster extends PbftCluster {
  readonly keyrings = new Map(IDS.map((id) => [id, newKeyring()]))
  refused: Message['type'][] = []

  constructor() {
    super(4)
  }

  override optionsOf(id: NodeId): Options {
    return { ...super.optionsOf(id), crypto: coreCrypto(nodeSuite, SIGNERS.get(id)!) }
  }

  override deliverOne(flight: PbftFlight): void {
    this.flights = this.flights.filter((one) => one !== flight)
    const admitted = this.keyrings.get(flight.to)!.admit(flight.message)
    if (admitted === null || admitted === 'unneeded') this.refused.push(flight.message.type)
    else this.replica(flight.to).step({ type: 'Receive', from: flight.from, message: admitted })
  }

  askSigned(at: NodeId): Request {
    const [request] = signRequests(VOICE, [this.request()])
    this.replica(at).step({ type: 'Propose', requests: [request!] })
    return request!
  }
}

function newKeyring(): Keyring {
  return new Keyring({
    suite: nodeSuite,
    clusterId: CLUSTER_ID,
    epoch: 0,
    replicas: IDS.map((name) => ({ name, publicKey: SIGNERS.get(name)!.publicKey })),
    clients: [{ name: 'c', publicKey: CLIENT.publicKey }],
    allowAnonymousClients: false,
  })
}

describe('PBFT with real keys', () => {
  it('executes what a client signed, through a view change too', () => {
    const cluster = new RealCluster()
    const first = cluster.askSigned('n1')
    cluster.settle()
    expect(cluster.timesExecuted(first)).toBe(1)
    cluster.replica('n1').crash()
    const second = cluster.askSigned('n2')
    cluster.pass(40)
    expect(cluster.timesExecuted(second)).toBe(1)
    expect(cluster.replica('n2').core.state.view).toBeGreaterThan(0)
    expect(cluster.refused).toEqual([])
  })

  it('verifies each statement once, however often it is received', () => {
    const cluster = new RealCluster()
    cluster.tamper = (flight) => [flight, flight, flight]
    cluster.askSigned('n1')
    cluster.settle()
    const { verifications, remembered } = cluster.keyrings.get('n3')!.counters
    // Those of the request, the proposal, two prepares and three commits.
    expect(verifications).toBe(7)
    expect(remembered).toBeGreaterThanOrEqual(2 * verifications)
  })

  it('rejects votes in the name of others, while those replicas continue to vote', () => {
    const cluster = new RealCluster()
    cluster.tamper = (flight) => {
      const { message } = flight
      if (flight.from !== 'n4' || !('sender' in message)) return [flight]
      return [flight, { ...flight, message: { ...message, sender: 'n2' } }]
    }
    const request = cluster.askSigned('n1')
    cluster.settle()
    expect(cluster.refused.length).toBeGreaterThan(0)
    expect(cluster.timesExecuted(request)).toBe(1)
  })

  it('ignores and replaces a primary that invents a request', () => {
    const cluster = new RealCluster()
    cluster.replica('n1').honest = false
    const [invented] = cluster.ask(['n1'])
    cluster.settle()
    expect(cluster.refused).toEqual(['PrePrepare', 'PrePrepare', 'PrePrepare'])
    const asked = cluster.askSigned('n2')
    cluster.pass(60)
    expect(cluster.timesExecuted(invented!)).toBe(0)
    expect(cluster.timesExecuted(asked)).toBe(1)
  })
})
