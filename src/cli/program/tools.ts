/** Commands that need no running cluster: logs, benchmarks, the simulator and the checkers. */
import { type Command, Option } from 'commander'
import { addPerf } from './etcd.js'
import { duration, LOCAL_NODES_MAX, number, type SetExitCode } from './options.js'

export function addTools(program: Command, setExitCode: SetExitCode): void {
  addWal(program, setExitCode)
  addBench(program, setExitCode)
  addSim(program, setExitCode)
  addCheck(program, setExitCode)
  addExplore(program, setExitCode)
}

function addWal(program: Command, setExitCode: SetExitCode): void {
  const wal = program.command('wal').description("print and verify a node's write-ahead log")
  wal
    .command('dump')
    .description('print every record, and the operation and keys of each command')
    .argument('<dir>', "a node's data directory, or its wal subdirectory")
    .option('--json', 'print one JSON object per line')
    .option('--values', 'also print values, and the commands of a custom state machine')
    .action(async (dir, options) => {
      setExitCode(await (await import('../commands/wal.js')).dump(dir, options))
    })
  wal
    .command('verify')
    .description('verify the log and the snapshots; exit with 7 if they are corrupt')
    .argument('<dir>', "a node's data directory, or its wal subdirectory")
    .option('--json', 'print JSON')
    .action(async (dir, options) => {
      setExitCode(await (await import('../commands/wal.js')).verify(dir, options))
    })
}

function addBench(program: Command, setExitCode: SetExitCode): void {
  program
    .command('bench')
    .description('benchmark a temporary local cluster (takes 60 to 90 s)')
    .addOption(
      new Option('--protocol <name>', 'raft, or pbft to compare both')
        .choices(['raft', 'pbft'])
        .default('raft'),
    )
    .option('--seconds <n>', 'duration of each measurement', number('--seconds', 1, 8))
    .option(
      '--warm-up <n>',
      'seconds of JIT warm-up before each measurement (default: 1)',
      number('--warm-up', 1, 60),
    )
    .option('--only <names>', 'only these measurements, such as unary-100,stream')
    .option('--dir <dir>', 'directory for temporary data, on the disk to measure')
    .addOption(
      new Option('--against <rival>', 'compare Put and Range with an installed etcd').choices([
        'etcd',
      ]),
    )
    .option('--json', 'print JSON in the last line')
    .action(async (options) => {
      if (options.against !== undefined) {
        setExitCode(await (await import('../commands/bench-against.js')).benchAgainst(options))
        return
      }
      setExitCode(await (await import('../commands/bench.js')).bench(options))
    })
}

function addSim(program: Command, setExitCode: SetExitCode): void {
  program
    .command('sim')
    .description('simulate clusters under random faults, checking every step')
    .option('--protocol <name>', 'raft or pbft', 'raft')
    .option(
      '--machine <name>',
      'state machine: ledger (built into the simulator) or etcd (default: ledger)',
    )
    .option('--seeds <range>', 'A..B or one seed', '1..100')
    .option(
      '--nodes <n>',
      'number of nodes (default: depends on the seed)',
      number('--nodes', 1, LOCAL_NODES_MAX),
    )
    .option('--seed <seed>', 'a single seed')
    .option(
      '--for <duration>',
      'simulated time with faults, such as 5m (default: 30s, with pbft 10s)',
    )
    .option(
      '--faults <kinds>',
      'only these kinds or groups of faults, comma-separated; none: no faults',
    )
    .option(
      '--liars <list>',
      'with pbft: Byzantine replicas and their behaviour, such as n1=equivocate,n2=silent',
    )
    .option('--small-limits', 'reduce internal limits, so that runs reach them')
    .option('--member-changes', 'change members, or keys with pbft, in every seed')
    .option('--whole-nodes', 'simulate complete nodes, including their ports and the real clients')
    .option('--tables', 'with --whole-nodes: the clients use quorate/tables')
    .option('--progress', 'with --tables: check that calls, jobs and expiry happen in time')
    .option('--reads', 'with --tables: each member reads its own store, while the members change')
    .option('--jobs <n>', 'number of processes (default: one per core)', number('--jobs', 1, 256))
    .option('--trace', 'print all events')
    .option('--open', 'step through one seed, or --recipe, in a browser')
    .option('--doublecheck', 'run each seed in two processes and compare the histories')
    .option('--history <file>', 'write the client operations of one seed as JSON lines')
    .option('--shrink', 'minimize the failing run of one seed, and draw it')
    .option(
      '--shrink-runs <n>',
      'maximum number of runs for --shrink',
      number('--shrink-runs', 1, 100_000),
      3_000,
    )
    .option('--shrink-for <duration>', 'wall-clock time limit for --shrink', '2m')
    .option('--recipe <file>', 'write the reduced run to this file; without --shrink, replay it')
    .option('--diagram <file>', 'draw the run to this file: .html, or .mmd for Mermaid')
    .option('--json', 'print JSON')
    .action(async (options) => {
      setExitCode(await (await import('../commands/sim.js')).sim(options))
    })
}

function addCheck(program: Command, setExitCode: SetExitCode): void {
  const check = program
    .command('check')
    .description(
      'check whether a recorded history is linearizable; exit with 1 if not, 4 if undecided',
    )
    .argument('<history>', 'JSON lines, EDN maps or a Jepsen log; -: read from stdin')
    .option(
      '--model <name>',
      'register, cas-register, multi-register, list-append, kv, set, queue, fifo-queue, lock or mvcc (default: detected)',
    )
    .option('--initial <json>', 'initial value of each register (default: null)')
    .option('--format <name>', 'json, jepsen or edn (default: detected)')
    .option('--keyed', 'values are [key value] (default: detected)')
    .option(
      '--revision <n>',
      'mvcc: revision of the empty store before the history',
      number('--revision', 0, Number.MAX_SAFE_INTEGER),
    )
    .option(
      '--failed-cas <how>',
      'meaning of a cas that failed without an error: ignored or observed',
    )
    .addOption(
      new Option('--timeout <duration>', 'timeout for the check')
        .default(10_000, '10s')
        .argParser(duration('--timeout')),
    )
    .option('--html <file>', 'draw the violation to this file')
    .option('--watch', 'check a history of watch events')
    .option('--json', 'print JSON')
    .action(async (history, options) => {
      setExitCode(await (await import('../commands/check.js')).check(history, options))
    })
  addPerf(check, setExitCode)
}

function addExplore(program: Command, setExitCode: SetExitCode): void {
  program
    .command('explore')
    .description('model-check all event orders in small clusters; exit with 1 on a violation')
    .option('--protocol <name>', 'raft or pbft', 'raft')
    .option('--world <names>', 'check only these worlds (model configurations), comma-separated')
    .option('--states <n>', 'maximum number of states', number('--states', 1, 2 ** 30))
    .option('--jobs <n>', 'number of processes (default: one per core)', number('--jobs', 1, 256))
    .option('--list', 'list the worlds')
    .option('--no-promises', 'do not check that messages are durable before they are sent')
    .option('--no-symmetry', 'do not merge states that differ only in the names of nodes')
    .option('--json', 'print one JSON object per world')
    .action(async (options) => {
      setExitCode(await (await import('../commands/explore.js')).explore(options))
    })
}
