/** Converts a playground run to a URL and back. The same build replays it event for event. */
import {
  type BehaviourName,
  isBehaviourName,
} from '../../consensus/fault-injection/byzantine/index.js'
import { FAULT_KINDS } from '../faults.js'
import type { Job } from '../job.js'
import { isSimProtocol, type SimProtocolName } from '../protocols.js'
import { parseRecipe, type Recipe, RecipeError } from '../shrink/recipe.js'
import { type Action, parseActions, printActions } from './actions.js'
import type { FaultFreeSetup } from './calm.js'

export interface PlaygroundRun {
  /** The version of Quorate that made the run. */
  readonly build: string
  readonly protocol: SimProtocolName
  readonly seed: number
  readonly setting: RunSetup
  readonly actions: readonly Action[]
}

export type RunSetup =
  | ({ readonly type: 'calm' } & FaultFreeSetup)
  /** A seed with its faults, as `quorate sim` runs it. */
  | { readonly type: 'seed'; readonly job: Job }
  /** A failing run, as `quorate sim --shrink` has reduced it. */
  | { readonly type: 'recipe'; readonly recipe: Recipe }

export class LinkError extends Error {
  override readonly name = 'LinkError'
}

/** Maximum number of nodes that the playground can show clearly. */
const NODES_MAX = 9
const LINK_CHARS_MAX = 100_000

/** Encodes a run as a URL fragment, without the `#`. */
export function printLink({ build, protocol, seed, setting, actions }: PlaygroundRun): string {
  const fields: [string, string][] = [
    ['protocol', protocol],
    ['seed', String(seed)],
    ['build', build],
    ...settingFields(setting),
  ]
  if (actions.length > 0) fields.push(['actions', printActions(actions)])
  return fields.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')
}

function settingFields(setting: RunSetup): [string, string][] {
  switch (setting.type) {
    case 'calm':
      return [['nodes', String(setting.nodes)], ...(setting.hasClient ? [] : [quiet])]
    case 'recipe':
      return [['recipe', JSON.stringify(setting.recipe)]]
    case 'seed': {
      const { machine, nodes, faults, forMs, liars, smallLimits, memberChanges } = setting.job
      const fields: [string, string][] = [['for', String(forMs)]]
      if (machine !== 'ledger') fields.push(['machine', machine])
      if (nodes !== null) fields.push(['nodes', String(nodes)])
      if (faults !== null) fields.push(['faults', faults.join(',')])
      if (liars !== null) fields.push(['liars', liars.map((one) => one.join('.')).join(',')])
      if (smallLimits === true) fields.push(['small-limits', ''])
      if (memberChanges === true) fields.push(['member-changes', ''])
      return fields
    }
  }
}

const quiet: [string, string] = ['clients', 'none']

/** Decodes a run from a URL fragment. Throws LinkError if it is invalid. */
export function parseLink(text: string): PlaygroundRun {
  if (text.length > LINK_CHARS_MAX) throw new LinkError('the link is too long')
  const fields = fieldsOf(text)
  const protocol = fields.get('protocol') ?? ''
  if (!isSimProtocol(protocol)) throw new LinkError('the link names no protocol: raft or pbft')
  const seed = numberIn(fields, 'seed')
  const setting = settingOf(fields, protocol, seed)
  const nodes = setting.type === 'calm' ? setting.nodes : NODES_MAX
  const actions = parseActions(fields.get('actions') ?? '', nodes)
  if (actions === null) throw new LinkError('the link has an action that this cluster cannot do')
  return { build: fields.get('build') ?? '', protocol, seed, setting, actions }
}

function fieldsOf(text: string): Map<string, string> {
  const fields = new Map<string, string>()
  for (const part of text.replace(/^#/, '').split('&')) {
    const at = part.indexOf('=')
    if (at < 1) throw new LinkError('the link is incomplete')
    try {
      fields.set(part.slice(0, at), decodeURIComponent(part.slice(at + 1)))
    } catch {
      throw new LinkError('the link is damaged')
    }
  }
  return fields
}

function settingOf(
  fields: ReadonlyMap<string, string>,
  protocol: SimProtocolName,
  seed: number,
): RunSetup {
  const recipe = fields.get('recipe')
  if (recipe !== undefined) return { type: 'recipe', recipe: recipeOf(recipe) }
  const nodes = fields.has('nodes') ? numberIn(fields, 'nodes') : null
  if (nodes !== null && (nodes < 1 || nodes > NODES_MAX))
    throw new LinkError(`nodes: expected 1 to ${NODES_MAX}`)
  if (!fields.has('for')) {
    const hasClient = fields.get('clients') !== 'none'
    return { type: 'calm', nodes: nodes ?? (protocol === 'pbft' ? 4 : 5), hasClient }
  }
  const machine = fields.get('machine') ?? 'ledger'
  if (machine !== 'ledger' && machine !== 'etcd') throw new LinkError('machine: ledger or etcd')
  const job: Job = {
    ...{ seed, protocol, machine, nodes, forMs: numberIn(fields, 'for') },
    faults: faultsOf(fields.get('faults')),
    liars: liarsOf(fields.get('liars')),
    smallLimits: fields.has('small-limits'),
    memberChanges: fields.has('member-changes'),
  }
  return { type: 'seed', job }
}

function recipeOf(text: string): Recipe {
  try {
    return parseRecipe(text)
  } catch (error) {
    if (error instanceof RecipeError) throw new LinkError(`recipe: ${error.message}`)
    throw error
  }
}

function faultsOf(text: string | undefined): readonly string[] | null {
  if (text === undefined) return null
  const kinds: readonly string[] = FAULT_KINDS
  const wanted = text === '' ? [] : text.split(',')
  const unknown = wanted.find((kind) => !kinds.includes(kind))
  if (unknown !== undefined) throw new LinkError(`faults: there is no ${unknown}`)
  return wanted
}

function liarsOf(text: string | undefined): Job['liars'] {
  if (text === undefined) return null
  return text.split(',').map((one): readonly [string, BehaviourName] => {
    const [id = '', kind = ''] = one.split('.')
    if (!/^n[1-9]\d?$/.test(id) || !isBehaviourName(kind))
      throw new LinkError(`liars: ${one} is unknown`)
    return [id, kind]
  })
}

function numberIn(fields: ReadonlyMap<string, string>, name: string): number {
  const text = fields.get(name) ?? ''
  if (!/^\d{1,15}$/.test(text)) throw new LinkError(`the link has no ${name}`)
  return Number(text)
}
