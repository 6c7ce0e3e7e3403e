/** `sim --open`: the playground on a loopback port of its own, with a run to step through. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Job } from '../../sim/job.js'
import { printLink } from '../../sim/play/story.js'
import type { SimProtocolName } from '../../sim/protocols.js'
import type { Recipe } from '../../sim/shrink/recipe.js'
import { CliError, EXIT } from '../errors.js'
import { PLAYGROUND, servePlayground } from '../playground.js'

export function openJob(job: Job): Promise<number> {
  const { protocol, seed } = job
  return servePlayground(
    printLink({ build: build(), protocol, seed, setting: { type: 'seed', job }, actions: [] }),
  )
}

export function openRecipe(recipe: Recipe, protocol: SimProtocolName): Promise<number> {
  const { seed } = recipe
  const setting = { type: 'recipe', recipe } as const
  return servePlayground(printLink({ build: build(), protocol, seed, setting, actions: [] }))
}

/** Returns the playground's build id, which is part of its worker's file name. */
function build(): string {
  const names = listed(join(PLAYGROUND, 'assets')).map(
    (name) => /^worker-([\w-]+)\.js$/.exec(name)?.[1],
  )
  const found = names.find((name) => name !== undefined)
  if (found !== undefined) return found
  throw new CliError(EXIT.generic, 'the playground is not built: run `npm run build`')
}

function listed(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}
