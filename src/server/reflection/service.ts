/**
 * gRPC's server reflection, from which tools such as grpcurl learn the API. It needs no login, as
 * it shows only the public protos.
 */
import { asEncoded } from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, type ServerStream, streaming } from '../../rpc/types.js'
import { openLater } from '../etcd/streams.js'
import type { Schema } from './schema.js'

const METHODS = ['v1', 'v1alpha'].map((version) => ({
  kind: 'stream' as const,
  path: `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
  request: asEncoded,
  response: asEncoded,
  joins: false,
}))

/** Returns the given routes, plus the reflection routes that describe them. */
export function withReflection(routes: readonly Route[]): Route[] {
  let schema: Schema
  // Loaded lazily: the descriptors would slow down startup, and most nodes never need them.
  const load = async (): Promise<void> => {
    const { Schema } = await import('./schema.js').catch(() => {
      throw new RpcError(Code.INTERNAL, 'cannot load the descriptors: was the package replaced?')
    })
    schema ??= new Schema(servicesOf(all))
  }
  const reflection = METHODS.map((method) =>
    streaming(method, (stream) => openLater(stream, load(), (opened) => serve(opened, schema))),
  )
  const all: Route[] = [...routes, ...reflection]
  return all
}

function servicesOf(routes: readonly Route[]): string[] {
  const served = routes.filter(({ isShut }) => isShut !== true)
  return [...new Set(served.map(({ method }) => method.path.split('/')[1] ?? ''))].sort()
}

function serve(stream: ServerStream<Uint8Array, Uint8Array>, schema: Schema): void {
  stream.onMessage((request) => {
    const response = schema.answer(request)
    if (response === null)
      stream.fail(new RpcError(Code.INVALID_ARGUMENT, 'request cannot be decoded'))
    else if (!stream.write(response)) stream.pause()
  })
  stream.onDrain(() => stream.resume())
  stream.onEnd(() => stream.end())
}
