/** Commands for the recordings of incidents. */
import type { Command } from 'commander'
import { nodesOptions } from './options.js'

export function addIncident(program: Command): void {
  const incident = program
    .command('incident')
    .description('save what the nodes have recorded, and see what happened')
  nodesOptions(incident.command('save').description('save the last minutes of every node'))
    .option('--dir <dir>', 'folder for the files', '.')
    .option('--stored', 'also save the incidents that the nodes have written themselves')
    .action(async (options) => {
      await (await import('../commands/incident-save.js')).saveIncident(options)
    })
  nodesOptions(
    incident.command('list').description('list the incidents that the nodes have written'),
  ).action(async (options) => {
    await (await import('../commands/incident-save.js')).listIncidents(options)
  })
  incident
    .command('open')
    .description('replay recordings, say what happened, and show it in the playground')
    .argument('<files...>', 'recordings of one or several nodes, or folders with them')
    .option('--text', 'only say what happened, and end')
    .option('--replay-all', 'also replay recordings of another build')
    .action(async (files, options) => {
      await (await import('../commands/incident-open.js')).openIncidentFiles(files, options)
    })
}
