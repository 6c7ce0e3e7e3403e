import { fromBinary } from '@bufbuild/protobuf'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  ServerReflectionDefinition,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from '../../../src/gen/grpc/reflection/v1/reflection.js'
import { connect } from '../../../src/rpc/channel.js'
import { asEncoded } from '../../../src/rpc/etcd-services.js'
import { CLIENT_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { methodsOf } from '../../../src/rpc/methods.js'
import { createServer } from '../../../src/rpc/server.js'
import { Code } from '../../../src/rpc/status.js'
import type { CallContext } from '../../../src/rpc/types.js'
import { stubEtcdRoutes } from '../../../src/server/etcd/stub-routes.js'
import { healthRoutes } from '../../../src/server/health-service.js'
import { RULES } from '../../../src/server/methods.js'
import { withReflection } from '../../../src/server/reflection/service.js'

type Question = ServerReflectionRequest['messageRequest']
type Answer = ServerReflectionResponse['messageResponse']

const INFO = methodsOf(ServerReflectionDefinition).serverReflectionInfo

async function open() {
  const health = healthRoutes({ processServing: () => true, ready: () => true })
  const routes = withReflection([...health, ...stubEtcdRoutes()])
  const server = createServer({ routes, limits: CLIENT_PORT_LIMITS })
  const channel = connect(`127.0.0.1:${(await server.listen('127.0.0.1', 0)).port}`)
  onTestFinished(() => {
    channel.close()
    return server.close(0)
  })
  return channel
}

/** Sends all questions before it reads an answer. */
async function ask(questions: readonly Question[], version = 'v1'): Promise<Answer[]> {
  const stream = (await open()).stream({ ...INFO, path: INFO.path.replace('v1', version) })
  const answers: Answer[] = []
  stream.onMessage(({ messageResponse }) => answers.push(messageResponse))
  for (const messageRequest of questions) stream.write({ host: '', messageRequest })
  stream.end()
  expect(await new Promise((resolve) => stream.onClose(resolve))).toBeNull()
  expect(answers).toHaveLength(questions.length)
  return answers
}

function filesOf(answer: Answer) {
  const files = answer?.$case === 'fileDescriptorResponse' ? answer.value.fileDescriptorProto : []
  return files.map((file) => fromBinary(FileDescriptorProtoSchema, file))
}

const symbol = (value: string): Question => ({ $case: 'fileContainingSymbol', value })

it.each(['v1', 'v1alpha'])('%s lists only the services that the port serves', async (version) => {
  const names = [
    'grpc.health.v1.Health',
    'grpc.reflection.v1.ServerReflection',
    'grpc.reflection.v1alpha.ServerReflection',
  ]
  const [list, ...files] = await ask(
    [{ $case: 'listServices', value: '' }, ...names.map(symbol)],
    version,
  )
  expect(list?.value).toEqual({ service: names.map((name) => ({ name })) })
  expect(files.map((one) => filesOf(one).length)).toEqual([1, 1, 2])
})

it('describes each method of the client port', async () => {
  const names = Array.from(RULES.keys(), (path) => path.slice(1).replace('/', '.'))
  const answers = await ask(names.map(symbol))
  expect(new Set(answers.map((one) => one?.$case))).toEqual(new Set(['fileDescriptorResponse']))
})

it('finds files, fields and extensions, and sends all imports along', async () => {
  const containingType = 'google.protobuf.MethodOptions'
  const [numbers, ...answers] = await ask([
    { $case: 'allExtensionNumbersOfType', value: containingType },
    { $case: 'fileContainingExtension', value: { containingType, extensionNumber: 72295728 } },
    { $case: 'fileByFilename', value: 'etcd/api/v3lockpb/v3lock.proto' },
    symbol('quorate.v1.PutCommand.key'),
  ])
  expect(numbers?.value).toMatchObject({ extensionNumber: [72295728] })
  const all = answers.map(filesOf)
  expect(all.map(([first]) => first?.package)).toEqual(['google.api', 'v3lockpb', 'quorate.v1'])
  for (const files of all)
    expect(files.map(({ name }) => name)).toEqual(
      expect.arrayContaining(files.flatMap((one) => one.dependency)),
    )
})

it('answers an unknown name or an empty request with an error, and goes on', async () => {
  const unknown = ['', 'quorate.v1.Quorate.Nothing', 'quorate.peer.v1.Peer']
  const answers = await ask([undefined, ...unknown.map(symbol)])
  expect(answers).toMatchObject([3, 5, 5, 5].map((errorCode) => ({ value: { errorCode } })))
})

it('ends the stream after a malformed request', async () => {
  const stream = (await open()).stream({ ...INFO, request: asEncoded })
  stream.write(Uint8Array.of(0x0a, 9))
  expect(await new Promise((resolve) => stream.onClose(resolve))).toMatchObject({
    code: Code.INVALID_ARGUMENT,
  })
})

it('reads no further requests until the client has read the answers', async () => {
  const stream = {
    ...{ onMessage: vi.fn(), onDrain: vi.fn(), onEnd: vi.fn(), onClose: vi.fn() },
    ...{ pause: vi.fn(), resume: vi.fn(), end: vi.fn(), fail: vi.fn() },
    write: () => false,
    queuedBytes: 0,
  }
  withReflection([])[0]!.handler(stream, {} as CallContext)
  await expect.poll(() => stream.resume).toHaveBeenCalledOnce()
  stream.pause.mockClear()
  stream.onMessage.mock.lastCall![0](new Uint8Array(0))
  expect(stream.pause).toHaveBeenCalledOnce()
  stream.onDrain.mock.lastCall![0]()
  expect(stream.resume).toHaveBeenCalledTimes(2)
})
