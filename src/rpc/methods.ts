/** Creates method descriptors from generated service definitions. */
import type { Codec, Route, StreamMethod, UnaryMethod } from './types.js'

interface MessageCodec<T> {
  encode(message: T): { finish(): Uint8Array }
  decode(bytes: Uint8Array): T
}

interface MethodDefinition<Req, Res> {
  readonly name: string
  readonly requestType: MessageCodec<Req>
  readonly requestStream: boolean
  readonly responseType: MessageCodec<Res>
  readonly responseStream: boolean
}

interface ServiceDefinition {
  readonly fullName: string
}

type MethodOf<D> =
  D extends MethodDefinition<infer Req, infer Res>
    ? D extends { readonly requestStream: false; readonly responseStream: false }
      ? UnaryMethod<Req, Res>
      : StreamMethod<Req, Res>
    : never

/** Returns the descriptors of all methods of a service, under their generated names. */
export function methodsOf<M extends Record<string, MethodDefinition<unknown, unknown>>>(
  service: ServiceDefinition & { readonly methods: M },
): { readonly [K in keyof M]: MethodOf<M[K]> } {
  const entries = Object.entries(service.methods).map(([name, method]) => [
    name,
    method.requestStream || method.responseStream
      ? streamMethod(service, method)
      : { kind: 'unary', ...describe(service, method, {}) },
  ])
  return Object.fromEntries(entries)
}

export interface Codecs<Req, Res> {
  readonly request?: Codec<Req>
  readonly response?: Codec<Res>
}

/** Describes a unary method. `codecs` replaces generated codecs that are too slow. */
export function unaryMethod<Req, Res>(
  service: ServiceDefinition,
  method: MethodDefinition<Req, Res> & {
    readonly requestStream: false
    readonly responseStream: false
  },
  codecs: Codecs<Req, Res> = {},
): UnaryMethod<Req, Res> {
  return { kind: 'unary', ...describe(service, method, codecs) }
}

export function streamMethod<Req, Res>(
  service: ServiceDefinition,
  method: MethodDefinition<Req, Res>,
  options: Codecs<Req, Res> & { readonly joins?: boolean } = {},
): StreamMethod<Req, Res> {
  return { kind: 'stream', ...describe(service, method, options), joins: options.joins ?? false }
}

export function isEndless({ kind, isEndless = kind === 'stream' }: Route['method']): boolean {
  return isEndless
}

function describe<Req, Res>(
  service: ServiceDefinition,
  method: MethodDefinition<Req, Res>,
  codecs: Codecs<Req, Res>,
): { path: string; request: Codec<Req>; response: Codec<Res> } {
  return {
    path: `/${service.fullName}/${method.name}`,
    request: codecs.request ?? codecOf(method.requestType),
    response: codecs.response ?? codecOf(method.responseType),
  }
}

function codecOf<T>(type: MessageCodec<T>): Codec<T> {
  return {
    encode: (message) => type.encode(message).finish(),
    decode: (bytes) => type.decode(bytes),
  }
}
