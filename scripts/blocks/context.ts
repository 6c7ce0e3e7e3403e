// The names that a fragment of a page or of the reference may use without declaring them.
import type { EmbeddedNode, NodeOptions, StateMachine } from 'quorate'
import type { EtcdClient } from 'quorate/client'
import { type OpenedTables, queue, type Tx, table } from 'quorate/tables'
import { z } from 'zod'

export { default as assert } from 'node:assert/strict'
export { subscribe } from 'node:diagnostics_channel'
export { createServer } from 'node:http'
export {
  type ApplyContext,
  createNode,
  initCluster,
  isQuorateError,
  type StateMachine,
} from 'quorate'
export { casRegister, checkLinearizable, readHistory, stepModel } from 'quorate/check'
export { Client, type ClientEvents, compare, EtcdClient, op, readPbftTrust } from 'quorate/client'
export { defineMachine, MachineError, stateMap } from 'quorate/machine'
export { simulate } from 'quorate/sim'
export {
  DuplicateError,
  indexed,
  type ListedJob,
  openTables,
  PermanentError,
  queue,
  simulateTables,
  type Tables,
  type Tx,
  table,
  testTables,
  type View,
} from 'quorate/tables'
export { z }

export type Seat = { email: string }
export type Mail = { to: string; text: string }
export type Order = { user: string; cents: number; createdAt: Date }
export const User = z.object({
  name: z.string(),
  email: z.string(),
  team: z.string(),
  createdAt: z.date(),
})
export const layout = {
  users: table(User, {
    indexes: { email: { on: ['email'], unique: true }, team: { on: ['team', 'createdAt'] } },
  }),
  orders: table<Order>(),
  seats: table<Seat>(),
  stock: table<number>(),
  visits: table<number>(),
  messages: table<string, [room: string, time: number]>(),
  mail: queue<Mail>(),
  hooks: queue<{ url: string; body: string }>(),
}

export declare const db: OpenedTables<typeof layout>
export declare const client: EtcdClient
export declare const node: EmbeddedNode

export declare const options: NodeOptions
export declare const machine: StateMachine
export declare const peers: Record<string, string>
export declare const endpoints: string[]
export declare const name: string, dataDir: string, listenPeer: string, clusterSecretFile: string
export declare const id: string, email: string, password: string, publicKey: string, text: string
export declare const order: Order
export declare const error: unknown
export declare const signal: AbortSignal
export declare const request: Request, response: Response

// The reader's own code.
export declare const Counter: new () => StateMachine & { sum: number }
export declare function buy(tx: Tx<typeof layout>, id: string): Promise<void>
export declare function again(): Promise<void>
export declare function runJob(signal: AbortSignal): Promise<void>
export declare function save(value: unknown): void
export declare function show(value: unknown): void
export declare function sendDigest(plannedAt: Date): Promise<void>
export declare function send(
  message: unknown,
  options?: { idempotencyKey?: string; signal?: AbortSignal },
): Promise<void>
