/**
 * Both ends of the socket over which tables read the store of the directory's lock holder. A batch
 * that exceeds a limit gets a null response, and the reader falls back to a gRPC request.
 */
import type { Duplex } from 'node:stream'
import { ByteBudget } from '../../rpc/byte-budget.js'
import { MessageReader } from '../../rpc/message-reader.js'
import type { BatchResponse, HolderStore } from '../../tables/store/holder-store.js'
import { decodeAnswer, decodeBatch, encodeAnswer, encodeBatch } from './batch-codec.js'

export const BATCHES_MAX = 16
const BATCH_BYTES_MAX = 256 * 1024
const ANSWER_BYTES_MAX = 4 * 1024 * 1024

/** Returns a proxy for the lock holder's store. Its reads do not keep this process alive. */
export function holderStoreOn(socket: Duplex): HolderStore {
  /**
   * The batches in flight. They stay here after a timeout, so that BATCHES_MAX also bounds the
   * batches sent to a frozen process.
   */
  const open = new Map<number, (answer: BatchResponse | null) => void>()
  let lastId = 0
  socket.once('close', () => {
    for (const end of open.values()) end(null)
  })
  onMessages(socket, ANSWER_BYTES_MAX, (message) => {
    const { id, answer } = decodeAnswer(message)
    open.get(id)?.(answer)
    open.delete(id)
  })
  return {
    read: (batch) =>
      new Promise((resolve) => {
        if (socket.destroyed || open.size >= BATCHES_MAX) return resolve(null)
        const message = encodeBatch(++lastId, batch)
        if (message.length > BATCH_BYTES_MAX) return resolve(null)
        open.set(lastId, resolve)
        socket.write(message)
      }),
  }
}

export interface BatchService {
  readonly store: HolderStore
  /** Limits the bytes of responses that no process has read yet, over all connections. */
  readonly unread: ByteBudget
  onError(error: unknown): void
}

/** Serves read batches on the socket. `first` has the bytes that were already read from it. */
export function serveBatches(socket: Duplex, first: Buffer, service: BatchService): void {
  const { store, unread, onError } = service
  let open = 0
  const send = (id: number, answer: BatchResponse | null): void => {
    open--
    const message = encodeAnswer(id, answer)
    const { length } = message
    if (length <= ANSWER_BYTES_MAX && unread.reserve(length))
      socket.write(message, () => unread.release(length))
    else socket.write(encodeAnswer(id, null))
    if (socket.writableNeedDrain) socket.pause()
  }
  socket.on('drain', () => socket.resume())
  const receive = onMessages(socket, BATCH_BYTES_MAX, (message) => {
    const { id, batch } = decodeBatch(message)
    if (++open > BATCHES_MAX) return send(id, null)
    store.read(batch).then(
      (answer) => send(id, answer),
      (error) => {
        onError(error)
        send(id, null)
      },
    )
  })
  receive(first)
}

/** Closes the socket if a message is too large or `take` throws. Returns the data listener. */
function onMessages(socket: Duplex, bytesMax: number, take: (message: Buffer) => void) {
  const reader = new MessageReader(bytesMax, new ByteBudget(2 * bytesMax))
  reader.isKnown = true
  const receive = (bytes: Buffer): void => {
    reader.push(bytes)
    try {
      for (let message = reader.next(); message !== null; message = reader.next()) {
        if (message instanceof Error) throw message
        take(message)
      }
    } catch {
      socket.destroy()
    }
  }
  socket.on('data', receive)
  return receive
}
