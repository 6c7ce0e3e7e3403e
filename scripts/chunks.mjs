// Decides which modules share a file of dist/program. The bundler would make a file for each set of commands that use
// a module, and a node would load over a hundred. Here only the common ways to start tell modules apart.
import { resolve } from 'node:path'

const SHORT_COMMANDS = ['kv', 'status', 'endpoint', 'member', 'watch', 'lease', 'hold', 'user']

/** The modules that each start loads, with all that they import. */
const STARTS = {
  base: ['cli/program/program', 'check/index'],
  command: ['client/index', ...SHORT_COMMANDS.map((name) => `cli/commands/${name}`)],
  serve: ['cli/commands/serve', 'node/start-node', 'node/protocols/raft'],
  embed: ['index'],
  client: ['client/index'],
  // What a client loads late. A program that bundles a client must not get a node's files, with their addons.
  pbft: ['client/index', 'client/pbft/engine', 'crypto/cluster-file', 'crypto/key-file'],
  tables: ['tables/index'],
  sim: ['sim/index'],
}

/**
 * Returns the bundler's option `codeSplitting`. The files cannot import each other in a circle, because a start that
 * loads a module also loads its imports.
 */
export function splitByStart() {
  let starts
  const startsOf = (id, graph) => {
    starts ??= Object.entries(STARTS).map(([start, roots]) => [start, importsOf(roots, graph)])
    const names = starts.filter(([, ids]) => ids.has(id)).map(([start]) => start)
    // The bundler places the others well by itself.
    return names.includes('serve') || names.includes('client') ? names : []
  }
  // A file takes the imports of its modules unless another has them, so those of many starts go first.
  const groups = Object.keys(STARTS).map((_, i) => ({
    debugName: 'starts',
    priority: i,
    name(id, graph) {
      const names = startsOf(id, graph)
      return names.length === i + 1 ? names.join('-') : null
    },
  }))
  return { groups }
}

function importsOf(roots, graph) {
  const ids = new Set(roots.map((root) => resolve(import.meta.dirname, `../dist/${root}.js`)))
  for (const id of ids)
    if (graph.getModuleInfo(id) === null) throw new Error(`scripts/chunks.mjs: no module ${id}`)
  for (const id of ids) for (const next of graph.getModuleInfo(id)?.importedIds ?? []) ids.add(next)
  return ids
}
