/** Converts errors into one line on stderr and an exit code. */

import { CommanderError } from 'commander'
import { messageOf } from '../base/error-code.js'
import type { ClientErrorKind } from '../client/errors.js'
import { note } from './output.js'

export const EXIT = {
  ok: 0,
  generic: 1,
  usage: 2,
  unavailable: 3,
  unknown: 4,
  compareFailed: 5,
  notPermitted: 6,
  dataRefused: 7,
  disk: 8,
  interrupted: 130,
} as const

/** A command's error. Its one line says what happened, where, the likely cause and what to do. */
export class CliError extends Error {
  override readonly name = 'CliError'
  readonly exitCode: number

  constructor(exitCode: number, message: string) {
    super(message)
    this.exitCode = exitCode
  }
}

export function usageError(message: string): CliError {
  return new CliError(EXIT.usage, message)
}

const CLIENT_EXIT: { readonly [K in ClientErrorKind]: number } = {
  NoLeader: EXIT.unavailable,
  Unavailable: EXIT.unavailable,
  Overloaded: EXIT.unavailable,
  Indeterminate: EXIT.unknown,
  InvalidRequest: EXIT.usage,
  NotPermitted: EXIT.notPermitted,
  Compacted: EXIT.usage,
  LeaseLost: EXIT.unavailable,
  Closed: EXIT.generic,
}

const CLIENT_NEXT: { readonly [K in ClientErrorKind]: string } = {
  NoLeader: 'check with quorate status whether a majority of the nodes is running and connected',
  Unavailable: '',
  Overloaded: 'it was not executed; try again later',
  Indeterminate:
    'outcome unknown: it may have been executed, or may still be; check the result before you repeat it',
  InvalidRequest: '',
  NotPermitted: '',
  Compacted: '',
  LeaseLost: '',
  Closed: '',
}

const DEADLINE_EXCEEDED = 4

/** Recognizes client errors by name, as their class may come from a module that loads later. */
function isClientError(
  error: unknown,
): error is { kind: ClientErrorKind; message: string; code: number | null } {
  return error instanceof Error && error.name === 'ClientError' && 'kind' in error
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage
  if (isClientError(error)) {
    if (LOGIN_FAILED.test(error.message)) return EXIT.notPermitted
    if (NOT_SERVED.test(error.message)) return EXIT.usage
    if (error.kind === 'Unavailable' && NO_LEADER.test(error.message)) return EXIT.unavailable
    return error.code === DEADLINE_EXCEEDED ? EXIT.unknown : CLIENT_EXIT[error.kind]
  }
  if (typeof error === 'object' && error !== null && 'exitCode' in error) {
    const { exitCode } = error
    if (typeof exitCode === 'number') return exitCode
  }
  return EXIT.generic
}

/** etcd reports these login errors with the code of an invalid request. */
const LOGIN_FAILED =
  /(etcdserver|auth): (authentication failed|user name is empty|invalid auth token)/
/** etcd's error for a request without a user while authentication is enabled. */
const WITHOUT_USER = /etcdserver: user name is empty/
const NAME_USER = 'authentication is enabled: log in with --user'
/** The error for an RPC that is sent to a peer port, or to a release that lacks the RPC. */
const NOT_SERVED = /^unknown method$/
const NAME_CLIENT_PORT =
  'check --endpoints: this is a peer port, or the node runs an earlier release'
/** Matches errors of a node that has not joined its cluster. They may quote its peers' errors. */
const NOT_JOINED = /waiting to join|waits at an address|data directory of \S+ is a copy/
/** Matches the reason of a node that runs, but has no quorum. */
const NO_LEADER = /no leader/

function nextOf(kind: ClientErrorKind, message: string): string {
  if (WITHOUT_USER.test(message)) return NAME_USER
  return NOT_SERVED.test(message) ? NAME_CLIENT_PORT : CLIENT_NEXT[kind]
}

/** Returns what to check if no node can be reached, depending on the reasons in the message. */
export function unreachableAdvice(reasons: string): string {
  if (WITHOUT_USER.test(reasons)) return NAME_USER
  if (NOT_JOINED.test(reasons)) return 'quorate status shows what the node needs in order to start'
  if (/has not formed yet/.test(reasons)) return 'the first start needs all initial members'
  if (/node is (starting|stopping)/.test(reasons)) return 'try again in a moment'
  if (/too few endpoints/.test(reasons)) return 'list all replicas in --endpoints'
  // Add no advice: all nodes have responded, and the message already contains some.
  if (/too few were asked/.test(reasons)) return ''
  if (/replicas agreed/.test(reasons))
    return 'check with quorate status how many replicas respond, and try again'
  if (LOGIN_FAILED.test(reasons)) return 'check --user and its password'
  if (NO_LEADER.test(reasons)) return CLIENT_NEXT.NoLeader
  // Suggest `quorate dev`: port 2399 is in the default endpoints, and only `dev` listens on it.
  if (/127\.0\.0\.1:2399: connection refused/.test(reasons))
    return 'is the cluster running? start one with quorate dev, or set --endpoints'
  if (/connection refused/.test(reasons))
    return 'is the cluster running? start its nodes and read their logs, or check --endpoints'
  if (/no such host|DNS/.test(reasons)) return 'check the names in --endpoints, and DNS'
  if (/unknown method/.test(reasons)) return NAME_CLIENT_PORT
  if (/not speak TLS/.test(reasons))
    return 'use http:// for nodes without TLS; is this the client port?'
  if (/certificate/.test(reasons)) return 'check --cacert, --cert and --key'
  if (/^unix:.*Deadline exceeded/.test(reasons))
    return 'check with quorate status whether the node responds and has a quorum'
  if (/no connection in time|Deadline exceeded/.test(reasons))
    return 'check --endpoints and the firewall, and whether the nodes are frozen or their disks hang'
  return 'check --endpoints; nodes with TLS need https:// and --cacert'
}

export function lineOf(error: unknown): string {
  if (isClientError(error)) {
    const { kind, message } = error
    const next = kind === 'Unavailable' ? unreachableAdvice(message) : nextOf(kind, message)
    return next === '' ? message : `${message}; ${next}`
  }
  return messageOf(error)
}

/** Prints the error, unless commander already has, and returns the exit code. */
export function report(error: unknown): number {
  if (!(error instanceof CommanderError)) complain(lineOf(error))
  return exitCodeOf(error)
}

/** Prints the text as one line on stderr, with a single `quorate:` prefix. */
export function complain(text: string): void {
  note(`quorate: ${oneLine(text).replace(/^quorate: /, '')}`)
}

export function oneLine(text: string): string {
  return text.trim().replace(/\s*\n\s*/g, ' ')
}
