// Which exports are meant for programs (docs/reference/api.md). The others serve Quorate's own commands, pages and tests.

const among = (names) => (item) => names.split(/\s+/).includes(item.name)
const isAboutSeeds = among(
  'FaultGroup FaultKind RunOptions SeedFailure SeedReport simProtocols Simulated',
)

/** By entry point: its page, the exports that the page begins with, and those that are for tools. */
export const PAGES = {
  index: {
    file: 'node.md',
    about: 'A node inside your process. The guide is [Embedding](../../library/embedding.md).',
    first: ['createNode'],
    isForTools: () => false,
  },
  client: {
    file: 'client.md',
    about: 'The clients. The guide is [The TypeScript client](../../library/client.md).',
    first: ['EtcdClient', 'Client'],
    isForTools: among('Endpoint formatEndpoint parseEndpoint parseEndpoints speaksPbft'),
  },
  tables: {
    file: 'tables.md',
    about: 'Typed tables and queues. The guide is [Tables](../../tables/README.md).',
    first: ['openTables', 'table', 'queue'],
    isForTools: () => false,
  },
  machine: {
    file: 'machine.md',
    about:
      'Typed state machines. The guide is [Defining a state machine](../../library/define-machine.md).',
    first: ['defineMachine', 'stateMap'],
    isForTools: () => false,
  },
  check: {
    file: 'check.md',
    about: 'The checker of histories. The guide is [The checker](../../library/checker.md).',
    first: ['checkLinearizable', 'readHistory'],
    isForTools:
      among(`AnyModelName counterexampleRows detectAnyModel detectModel FORMATS hasOnlyTransactions
      counterexampleWords MODEL_NAMES MODEL_OPERATIONS ModelName wordsOf`),
  },
  sim: {
    file: 'sim.md',
    about: 'The simulator. The guide is [Simulation](../../library/state-machines.md#simulation).',
    first: ['simulate'],
    isForTools: (item) => !item.fileUrlPath.includes('/simulate/') && !isAboutSeeds(item),
  },
}

/** A member with one of these types connects the library's own classes, or serves its tools. */
export const INNER_TYPES = [
  'Application',
  'Calls',
  'Channel',
  'Dial',
  'HeldLock',
  'Keyring',
  'LeaseState',
  'LocalLockQueues',
  'MessageFns',
  'Recipe',
  'SigningBatcher',
  'SwarmOptions',
]
