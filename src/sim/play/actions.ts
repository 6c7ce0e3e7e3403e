/**
 * The actions of a playground user on a running cluster. They can be written as text, since a
 * shared URL contains the actions of its run.
 */

import { isBehaviourName } from '../../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../../consensus/ids.js'
import type { FaultableNode } from '../nemesis/stage.js'
import type { Network } from '../network/network.js'
import { NO_LINK_FAULTS } from '../network/network.js'

export interface Action {
  /** The number of events after which the action happens. */
  readonly event: number
  readonly name: ActionName
  readonly on: readonly string[]
}

/** The controls of a simulated cluster through which the user's actions take effect. */
export interface Playground {
  readonly ids: readonly NodeId[]
  readonly network: Network
  node(id: string): FaultableNode
  /** Advances the node's clock until its election timer expires. */
  timeOut(id: string): void
  write(): void
  behave(id: string, kind: string | null): void
}

type Argument = 'node' | 'nodes' | 'number' | 'behaviour'

interface Rule {
  readonly takes: readonly Argument[]
  /** Whether the last argument may be repeated. */
  readonly isOpen?: boolean
  words(on: readonly string[]): string
  carryOut(playground: Playground, on: readonly string[]): void
}

const HONEST = 'honest'
const MESSAGE = ['node', 'node', 'number', 'number'] as const

export const ACTIONS = {
  kill: {
    takes: ['node'],
    words: ([id]) => `${id} is killed`,
    carryOut: (on, [id = '']) => on.node(id).kill('process'),
  },
  power: {
    takes: ['node'],
    words: ([id]) => `${id} loses power, and whatever was not on its disk yet`,
    carryOut: (on, [id = '']) => on.node(id).kill('power'),
  },
  stop: {
    takes: ['node'],
    words: ([id]) => `${id} is stopped, and hands over first if it leads`,
    carryOut: (on, [id = '']) => {
      if (on.node(id).alive) on.node(id).leave()
    },
  },
  start: {
    takes: ['node'],
    words: ([id]) => `${id} is started again`,
    carryOut: (on, [id = '']) => {
      if (!on.node(id).alive) on.node(id).start()
    },
  },
  pause: {
    takes: ['node'],
    words: ([id]) => `${id} is paused`,
    carryOut: (on, [id = '']) => on.node(id).pause(),
  },
  resume: {
    takes: ['node'],
    words: ([id]) => `${id} goes on`,
    carryOut: (on, [id = '']) => on.node(id).resume(),
  },
  timeout: {
    takes: ['node'],
    words: ([id]) => `the election timer of ${id} runs out`,
    carryOut: (on, [id = '']) => on.timeOut(id),
  },
  cut: {
    takes: ['node', 'node'],
    words: ([a, b]) => `the link between ${a} and ${b} is cut`,
    carryOut: ({ network }, [a = '', b = '']) => {
      network.block(a, b)
      network.block(b, a)
    },
  },
  join: {
    takes: ['node', 'node'],
    words: ([a, b]) => `the link between ${a} and ${b} works again`,
    carryOut: ({ network }, [a = '', b = '']) => {
      network.unblock(a, b)
      network.unblock(b, a)
    },
  },
  isolate: {
    takes: ['node'],
    words: ([id]) => `all links of ${id} are cut`,
    carryOut: ({ network, ids }, [id = '']) => {
      for (const other of ids.filter((one) => one !== id)) {
        network.block(id, other)
        network.block(other, id)
      }
    },
  },
  partition: {
    takes: ['nodes'],
    isOpen: true,
    words: (groups) => `partition: ${groups.map((some) => some.replaceAll('+', ' ')).join(' | ')}`,
    carryOut: ({ network, ids }, groups) => {
      network.heal()
      const groupOf = (id: NodeId) => groups.findIndex((some) => some.split('+').includes(id))
      for (const a of ids) for (const b of ids) if (groupOf(a) !== groupOf(b)) network.block(a, b)
    },
  },
  heal: {
    takes: [],
    words: () => 'all links work again',
    carryOut: ({ network }) => network.heal(),
  },
  lose: {
    takes: MESSAGE,
    words: ([a, b]) => `a message from ${a} to ${b} is lost`,
    carryOut: ({ network }, on) => {
      const flight = network.recordFlights().get(keyOf(on))
      if (flight !== undefined) flight.isLost = true
    },
  },
  delay: {
    takes: [...MESSAGE, 'number'],
    words: ([a, b, , , ms]) => `a message from ${a} to ${b} takes ${ms} ms longer`,
    carryOut: ({ network }, on) => {
      const flight = network.recordFlights().get(keyOf(on))
      if (flight === undefined) return
      flight.heldUntilMs = Math.ceil(flight.arrivesMs + Number(on[4]))
      flight.arrivesMs = flight.heldUntilMs
    },
  },
  network: {
    takes: ['number', 'number'],
    words: ([lost, ms]) =>
      lost === '0' && ms === '0'
        ? 'the network is reliable'
        : `the network loses ${lost} % of the messages, and delays them by about ${ms} ms`,
    carryOut: ({ network }, [lost, ms]) => {
      const delayed = Number(ms) > 0 ? 1 : 0
      network.faults = {
        ...NO_LINK_FAULTS,
        lost: Number(lost) / 100,
        ...{ delayed, delayMsMean: Number(ms) },
      }
    },
  },
  write: {
    takes: [],
    words: () => 'a client writes',
    carryOut: (on) => on.write(),
  },
  behave: {
    takes: ['node', 'behaviour'],
    words: ([id, kind]) => (kind === HONEST ? `${id} is honest again` : `${id} is faulty: ${kind}`),
    carryOut: (on, [id = '', kind = '']) => on.behave(id, kind === HONEST ? null : kind),
  },
} as const satisfies { readonly [name: string]: Rule }

export type ActionName = keyof typeof ACTIONS

/** Returns the key under which the network records the message. */
function keyOf([from, to, n, copy]: readonly string[]): string {
  return `${from}>${to}#${n}${copy === '0' ? '' : `+${copy}`}`
}

/** Returns the arguments that identify a message for `lose` and `delay`. */
export function messageArguments(key: string): string[] {
  const [, from = '', to = '', n = '', copy = '0'] =
    /^(\w+)>(\w+)#(\d+)(?:\+(\d+))?$/.exec(key) ?? []
  return [from, to, n, copy]
}

export function actionWords({ name, on }: Action): string {
  const { words }: Rule = ACTIONS[name]
  return words(on)
}

export function printActions(actions: readonly Action[]): string {
  return actions.map(({ event, name, on }) => [event, name, ...on].join('.')).join('_')
}

/** Parses the actions in a URL. Returns null if one is invalid or names an unknown node. */
export function parseActions(text: string, nodes: number): Action[] | null {
  const actions: Action[] = []
  if (text === '') return actions
  for (const one of text.split('_')) {
    const [event = '', name = '', ...on] = one.split('.')
    if (!isNumber(event) || !isActionName(name) || !isValid(ACTIONS[name], on, nodes)) return null
    if (Number(event) < (actions.at(-1)?.event ?? 0)) return null
    actions.push({ event: Number(event), name, on })
  }
  return actions
}

function isActionName(name: string): name is ActionName {
  return Object.hasOwn(ACTIONS, name)
}

function isValid({ takes, isOpen }: Rule, on: readonly string[], nodes: number): boolean {
  const isNode = (text: string) => /^n[1-9]\d?$/.test(text) && Number(text.slice(1)) <= nodes
  const fits = {
    node: isNode,
    nodes: (text: string) => text.split('+').every(isNode),
    number: isNumber,
    behaviour: (text: string) => text === HONEST || isBehaviourName(text),
  }
  const enough = isOpen === true ? on.length >= takes.length : on.length === takes.length
  return enough && on.every((text, i) => fits[takes[i] ?? takes.at(-1) ?? 'node'](text))
}

function isNumber(text: string): boolean {
  return /^\d{1,12}$/.test(text)
}
