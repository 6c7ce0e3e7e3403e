/** Serves gRPC reflection requests from the descriptors of the public protos. */
import {
  createFileRegistry,
  type DescFile,
  type FileRegistry,
  fromBinary,
  toBinary,
} from '@bufbuild/protobuf'
import { base64Decode } from '@bufbuild/protobuf/wire'
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { present } from '../../base/assert.js'
import { ETCD_DESCRIPTORS } from '../../gen/etcd/descriptors.js'
import {
  ServerReflectionRequest,
  ServerReflectionResponse,
} from '../../gen/grpc/reflection/v1/reflection.js'
import { QUORATE_DESCRIPTORS } from '../../gen/quorate/descriptors.js'
import { Code } from '../../rpc/status.js'

type Answer = ServerReflectionResponse['messageResponse']

/**
 * Responds to reflection requests. It lists only the services of one port, but describes all of
 * them. A tool can then call a method that the port rejects, and show the reason.
 */
export class Schema {
  readonly #services: readonly string[]
  readonly #registry: FileRegistry = createFileRegistry(
    ...[ETCD_DESCRIPTORS, QUORATE_DESCRIPTORS].map((set) =>
      createFileRegistry(fromBinary(FileDescriptorSetSchema, base64Decode(set))),
    ),
  )
  readonly #encoded = new Map<DescFile, Uint8Array>()

  constructor(services: readonly string[]) {
    this.#services = services
    for (const file of this.#registry.files)
      this.#encoded.set(file, toBinary(FileDescriptorProtoSchema, file.proto))
  }

  /** Returns the encoded response to an encoded request, or null if the request is malformed. */
  answer(bytes: Uint8Array): Uint8Array | null {
    let request: ServerReflectionRequest
    try {
      request = ServerReflectionRequest.decode(bytes)
    } catch {
      return null
    }
    return ServerReflectionResponse.encode({
      validHost: request.host,
      originalRequest: request,
      messageResponse: this.#answerTo(request),
    }).finish()
  }

  #answerTo({ messageRequest: asked }: ServerReflectionRequest): Answer {
    const registry = this.#registry
    switch (asked?.$case) {
      case 'listServices': {
        const service = this.#services.map((name) => ({ name }))
        return { $case: 'listServicesResponse', value: { service } }
      }
      case 'fileByFilename':
        return this.#withImports(registry.getFile(asked.value), 'file')
      case 'fileContainingSymbol':
        return this.#withImports(this.#fileOf(asked.value), 'symbol')
      case 'fileContainingExtension': {
        const type = registry.getMessage(asked.value.containingType)
        const extension = type && registry.getExtensionFor(type, asked.value.extensionNumber)
        return this.#withImports(extension?.file, 'extension')
      }
      case 'allExtensionNumbersOfType': {
        const baseTypeName = asked.value
        if (!registry.getMessage(baseTypeName)) return failure(Code.NOT_FOUND, 'no such message')
        const extensionNumber = [...registry].flatMap((one) =>
          one.kind === 'extension' && one.extendee.typeName === baseTypeName ? one.number : [],
        )
        return { $case: 'allExtensionNumbersResponse', value: { baseTypeName, extensionNumber } }
      }
      default:
        return failure(Code.INVALID_ARGUMENT, 'the request is empty')
    }
  }

  /** Finds a symbol's file. Fields and methods are not in the registry, so use their parent. */
  #fileOf(symbol: string): DescFile | undefined {
    const dot = symbol.lastIndexOf('.')
    const parent = this.#registry.get(symbol.slice(0, dot))
    const isIt = ({ name }: { name: string }) => name === symbol.slice(dot + 1)
    if (parent?.kind === 'service' && parent.methods.some(isIt)) return parent.file
    if (parent?.kind === 'message' && parent.fields.some(isIt)) return parent.file
    return this.#registry.get(symbol)?.file
  }

  #withImports(file: DescFile | undefined, what: string): Answer {
    if (file === undefined) return failure(Code.NOT_FOUND, `no such ${what}`)
    const files = new Set([file])
    for (const { dependencies } of files) for (const one of dependencies) files.add(one)
    const fileDescriptorProto = Array.from(files, (one) => present(this.#encoded.get(one)))
    return { $case: 'fileDescriptorResponse', value: { fileDescriptorProto } }
  }
}

function failure(errorCode: Code, errorMessage: string): Answer {
  return { $case: 'errorResponse', value: { errorCode, errorMessage } }
}
