/**
 * The promise `release`. The application uses each resource of its API, listens to each signal that
 * it gets, and releases the resource. Weak references show whether any of that stays in memory.
 */
import { getEventListeners } from 'node:events'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import {
  chance,
  nextUint32,
  pick,
  type RandomState,
  seededRandom,
} from '../../../src/base/random.js'
import type { Lease } from '../../../src/client/index.js'
import { openTables } from '../../../src/tables/index.js'
import type { SeededPromise } from './case.js'
import { type Db, LAYOUT, type Program } from './program.js'
import type { Scene } from './scene.js'
import { sleep, until } from './site.js'

/** Each use is repeated. One copy may remain, since a cache of the last call is not a leak. */
const COPIES = 3
/** How many combinations of options the seed draws for each resource. */
const VARIANTS = 4
/** A timer may hold on to an object until it is due. */
const COLLECTED_MS_MAX = 10_000

/** One use of a resource. */
interface Use {
  readonly program: Program
  readonly db: Db
  /** A key or name that no other use has. */
  readonly name: string
  /** The application's signal and lease, if this variant passes them. Both outlive the use. */
  readonly signal: { readonly signal?: AbortSignal }
  readonly lease: { readonly lease?: Lease }
  /** Whether the variant takes the second of two ways to use or release the resource. */
  readonly isAlternative: boolean
  /** Registers an object that must be collected. */
  track<T extends object>(what: string, object: T): T
  /** Adds a tracked listener, which the application never removes. */
  listen(signal: AbortSignal): void
  /** Keeps the resource briefly, or long enough for its background work to start. */
  hold(): Promise<void>
}

interface Resource {
  readonly needs: 'put' | 'etcd' | 'tables' | 'node'
  use(use: Use): Promise<unknown>
}

const RESOURCES: Readonly<Record<string, Resource>> = {
  'a call': {
    needs: 'put',
    async use({ program, db, name, signal, isAlternative, track }) {
      const options = isAlternative
        ? { signal: track('signal', new AbortController().signal) }
        : signal
      const keys = program.client ?? program.etcd
      if (keys === undefined) {
        await db.write(
          track('function', ({ rows }) => rows.set(name, '')),
          options,
        )
        return track('result', await db.read(({ rows }) => rows.list({ limit: 1 }), options))
      }
      track('response', await keys.put(name, track('value', Buffer.alloc(10_000)), options))
      return track('response', await keys.range(name, options))
    },
  },
  'a watch': {
    needs: 'etcd',
    async use({ program: { etcd }, name, signal, isAlternative, track, hold }) {
      const watch = track('object', etcd!.watch(name, signal))
      await watch.created
      await etcd!.put(name, '')
      await hold()
      if (isAlternative) return watch.close()
      for await (const batch of watch) return track('event', batch)
    },
  },
  'a lease': {
    needs: 'etcd',
    async use({ program: { etcd }, signal, isAlternative, track, listen, hold }) {
      const lease = track('object', await etcd!.lease(30, signal))
      listen(lease.lost)
      await hold()
      return isAlternative ? lease.release() : lease.revoke()
    },
  },
  'a lock': {
    needs: 'etcd',
    async use({ program: { etcd }, name, signal, lease, isAlternative, track, listen, hold }) {
      const options = { ...signal, ...lease }
      const lock = (await etcd![isAlternative ? 'tryLock' : 'lock'](name, options))!
      listen(track('object', lock).lost)
      await hold()
      await lock.release()
    },
  },
  'a cancelled lock waiter': {
    needs: 'etcd',
    async use({ program: { etcd }, name, lease, track, hold }) {
      await etcd!.put(`${name}/holder`, '')
      const controller = new AbortController()
      const signal = track('signal', controller.signal)
      const waiting = etcd!.lock(name, { signal, ...lease }).catch(() => {})
      await hold()
      controller.abort(track('reason', new Error('cancelled')))
      await waiting
    },
  },
  'a leadership': {
    needs: 'etcd',
    async use({ program: { etcd }, name, signal, lease, track, listen, hold }) {
      const leadership = await etcd!.election(name).campaign('', { ...signal, ...lease })
      listen(track('object', leadership).lost)
      await hold()
      await leadership.resign()
    },
  },
  'an election run': {
    needs: 'etcd',
    use({ program: { etcd }, name, signal, lease, track, listen, hold }) {
      const work = (scope: { readonly signal: AbortSignal }) => {
        listen(scope.signal)
        return hold()
      }
      return etcd!.election(name).run('', track('function', work), { ...signal, ...lease })
    },
  },
  'an election observer': {
    needs: 'etcd',
    async use({ program: { etcd }, name, signal, track }) {
      await etcd!.put(`${name}/leader`, '')
      for await (const leader of track('object', etcd!.election(name).observe(signal)))
        return track('result', leader)
    },
  },
  'a live query': {
    needs: 'tables',
    async use({ db, name, signal, isAlternative, track, hold }) {
      const options = { ...signal, ...(isAlternative && { share: name }) }
      const results = db.watch(
        track('function', async ({ rows }) => [await rows.get(name)]),
        options,
      )
      for await (const result of track('object', results)) {
        if (track('result', result)[0] !== undefined) return
        await hold()
        await db.write(({ rows }) => rows.set(name, ''))
      }
    },
  },
  'a worker': {
    needs: 'tables',
    async use({ db, name, isAlternative, track, listen, hold }) {
      let hasRun = false
      const worker = db.work(
        'jobs',
        track('handler', async (_, job) => {
          listen(track('job', job).signal)
          if (isAlternative) await job.finish(() => {})
          hasRun = true
        }),
      )
      await db.write(({ jobs }) => void jobs.add(name))
      await until('the job', () => hasRun)
      await hold()
      await track('object', worker).close()
    },
  },
  'a cron job': {
    needs: 'tables',
    async use({ db, name, track, hold }) {
      const worker = db.cron(
        name,
        '0 0 1 1 *',
        track('handler', () => {}),
      )
      await hold()
      await track('object', worker).close()
    },
  },
  'tables on a client': {
    needs: 'etcd',
    async use({ program: { etcd }, name, isAlternative, track, hold }) {
      const options = { onError: track('onError', () => {}), prefix: `${name}/` }
      const db = track('object', openTables(etcd!, LAYOUT, options))
      await db.write(({ rows }) => rows.set(name, ''))
      if (isAlternative)
        db.work(
          'jobs',
          track('handler', () => {}),
        )
      await hold()
      await db.close()
    },
  },
  'a task of the leader': {
    needs: 'node',
    async use({ program: { node }, track, listen, hold }) {
      const controller = new AbortController()
      const running = node!.whileLeading(
        track('function', (signal) => listen(signal)),
        {
          signal: track('signal', controller.signal),
        },
      )
      await hold()
      controller.abort()
      await running
    },
  },
}

/** A simulated timer refers to its callback even after it is cleared, so this needs real ones. */
export const release: SeededPromise = ({ isSimulated }) =>
  isSimulated ? [] : [[{ name: 'every resource', run }]]

/** A suspended function keeps its variables alive, so only helpers touch the tracked objects. */
async function run(scene: Scene, random: RandomState): Promise<string[]> {
  const tracker = new Tracker()
  const violations = await useResources(scene, random, tracker)
  trackAccessPath(scene, tracker)
  await scene.close()
  return [...violations, ...(await tracker.leaks())]
}

function trackAccessPath({ owned, callbacks }: Scene, tracker: Tracker): void {
  for (const [what, thing] of [...Object.entries(callbacks), ...owned.entries()])
    tracker.track(
      `the closed access path keeps its ${typeof what === 'string' ? what : 'object'}`,
      thing,
      0,
    )
}

async function useResources(scene: Scene, random: RandomState, tracker: Tracker) {
  const program = await scene.start()
  await until('a first read', () => program.get('first'))
  const db = program.tables?.() as Db
  const { signal } = new AbortController()
  const lease = await program.etcd?.lease(600)
  let uses = 0
  const useOne = async ([title, { use }]: [string, Resource], random: RandomState) => {
    for (let variant = 0; variant < VARIANTS; variant++) {
      const [hasSignal, sharesLease, isAlternative] = [0, 0, 0].map(() => chance(random, 0.5))
      const holdMs = pick(random, [0, 150])
      const details = JSON.stringify({ hasSignal, sharesLease, isAlternative, holdMs })
      for (let copy = 0; copy < COPIES; copy++) {
        const track = <T extends object>(what: string, object: T): T =>
          tracker.track(`${title} keeps its ${what} (${details})`, object, copy + 1)
        await use({
          ...{ program, db, name: `name-${uses++}`, isAlternative: isAlternative!, track },
          signal: hasSignal ? { signal } : {},
          lease: sharesLease && lease ? { lease } : {},
          listen: (signal) => signal.addEventListener('abort', track('listener', newListener())),
          hold: () => sleep(holdMs),
        })
      }
    }
  }
  const resources = Object.entries(RESOURCES).filter(([, { needs }]) => needs in program)
  await Promise.all(resources.map((one) => useOne(one, seededRandom(nextUint32(random)))))
  const violations = await tracker.leaks()
  // The signal and the lease have been alive until here.
  for (const [name, one] of Object.entries({ signal, lease: lease?.lost }))
    if (one && getEventListeners(one, 'abort').length > 0)
      violations.push(`a listener remains on the long-lived ${name}`)
  return violations
}

/** Returns a function that refers to nothing else, so that its leak causes no further ones. */
function newListener(): () => void {
  return () => {}
}

class Tracker {
  #tracked: { readonly leak: string; readonly copy: number; readonly ref: WeakRef<object> }[] = []

  /** `leak` is the violation if the object stays. `copy` is 0 for an object without copies. */
  track<T extends object>(leak: string, object: T, copy: number): T {
    this.#tracked.push({ leak, copy, ref: new WeakRef(object) })
    return object
  }

  /** Collects garbage until all tracked objects are gone. Returns the leaks, and forgets them. */
  async leaks(): Promise<string[]> {
    setFlagsFromString('--expose-gc')
    const collect: () => void = runInNewContext('gc')
    let leaks: string[] = []
    for (let [waitedMs, ms] = [0, 50]; waitedMs < COLLECTED_MS_MAX; waitedMs += ms, ms *= 2) {
      // A weak reference holds its target until the current task ends.
      await sleep(ms)
      collect()
      const kept = this.#tracked.filter(({ ref }) => ref.deref() !== undefined)
      const isLeak = (one: (typeof kept)[number]) =>
        one.copy === 0 || kept.some(({ leak, copy }) => leak === one.leak && copy !== one.copy)
      leaks = [...new Set(kept.filter(isLeak).map(({ leak }) => leak))]
      if (leaks.length === 0) break
    }
    this.#tracked = []
    return leaks
  }
}
