/**
 * The suite for servers: node:crypto, and the fastest available implementation for signatures
 * (ed25519.ts).
 */
import { diffieHellman, type KeyObject } from 'node:crypto'
import {
  KeyError,
  type Signer,
  type Suite,
  type Verifier,
} from '../consensus/authentication/suite.js'
import {
  PRIVATE_KEY_BYTES,
  privateKeyObject,
  publicKeyObject,
  rawPrivateKey,
  rawPublicKey,
} from './der.js'
import { type Ed25519, fastestEd25519 } from './ed25519.js'
import { digest, mac } from './hashing.js'
import { montgomeryOf, montgomerySecretOf } from './montgomery.js'
import { checkPublicKey, isStrictSignature } from './strict.js'

/** Returns the server's crypto suite, with the given implementation of Ed25519 signatures. */
export function createNodeSuite(ed25519: Ed25519): Suite {
  return {
    digest,
    mac,
    signer: (seed) => {
      if (seed.length !== PRIVATE_KEY_BYTES)
        throw new KeyError(`a private key has ${PRIVATE_KEY_BYTES} bytes, this one ${seed.length}`)
      return signerOf(privateKeyObject('Ed25519', seed), ed25519)
    },
    verifier: (publicKey) => verifierOf(publicKey, ed25519),
  }
}

export function signerOf(key: KeyObject, ed25519: Ed25519 = fastestEd25519): Signer {
  // Convert the key only once, because that takes longer than the key agreement.
  let converted: KeyObject | null = null
  return {
    publicKey: rawPublicKey(key),
    sign: ed25519.signing(key),
    agree: (publicKey) => {
      converted ??= privateKeyObject('X25519', montgomerySecretOf(rawPrivateKey(key)))
      return agreedWith(converted, publicKey)
    },
  }
}

function agreedWith(privateKey: KeyObject, publicKey: Uint8Array): Uint8Array | null {
  const point = montgomeryOf(publicKey)
  if (point === null) return null
  try {
    const secret = diffieHellman({ privateKey, publicKey: publicKeyObject('X25519', point) })
    return new Uint8Array(secret)
  } catch {
    return null
  }
}

function verifierOf(publicKey: Uint8Array, ed25519: Ed25519): Verifier {
  checkPublicKey(publicKey)
  const isSignature = ed25519.verifying(publicKey)
  return {
    publicKey: new Uint8Array(publicKey),
    verify: (bytes, signature) => isStrictSignature(signature) && isSignature(bytes, signature),
  }
}

export const nodeSuite: Suite = createNodeSuite(fastestEd25519)
