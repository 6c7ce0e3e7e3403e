// The pages of the API's reference (docs/reference/api.md), and the members that they omit.

/** By entry point: its page, and the exports that the page begins with. */
export const PAGES = {
  index: {
    file: 'node.md',
    about: 'A node inside your process. The guide is [Embedding](../../library/embedding.md).',
    first: ['createNode'],
  },
  client: {
    file: 'client.md',
    about: 'The clients. The guide is [The TypeScript client](../../library/client.md).',
    first: ['EtcdClient', 'Client'],
  },
  tables: {
    file: 'tables.md',
    about: 'Typed tables and queues. The guide is [Tables](../../tables/README.md).',
    first: ['openTables', 'table', 'queue'],
  },
  machine: {
    file: 'machine.md',
    about:
      'Typed state machines. The guide is [Defining a state machine](../../library/define-machine.md).',
    first: ['defineMachine', 'stateMap'],
  },
  check: {
    file: 'check.md',
    about: 'The checker of histories. The guide is [The checker](../../library/checker.md).',
    first: ['checkLinearizable', 'readHistory'],
  },
  sim: {
    file: 'sim.md',
    about: 'The simulator. The guide is [Simulation](../../library/state-machines.md#simulation).',
    first: ['simulate'],
  },
}

/** A member with one of these types connects the library's own classes. */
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
