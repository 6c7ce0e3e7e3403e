// The probes of a container, with the periods, timeouts and thresholds of its spec.
import { setTimeout as sleep } from 'node:timers/promises'
import { answerTo } from '../../kubernetes/http.mjs'

/** Probes until the container has ended. `restart` gets the reason. */
export async function runProbes(target, { setReady, restart }) {
  const { startupProbe, livenessProbe, readinessProbe } = target.spec
  for await (const failure of verdicts(startupProbe, target)) {
    if (failure) return restart(`startup probe: ${failure}`)
    break
  }
  const liveness = async () => {
    for await (const failure of verdicts(livenessProbe, target))
      if (failure) return restart(`liveness probe: ${failure}`)
  }
  const readiness = async () => {
    for await (const failure of verdicts(readinessProbe, target)) setReady(!failure, failure)
  }
  await Promise.all([liveness(), readiness()])
}

/** Yields null when a probe reaches its threshold of successes, and the reason when it reaches that of failures. */
async function* verdicts(probe, target) {
  const { ended } = target.container
  if (ended.aborted) return
  if (probe === undefined) return yield null
  let [successes, failures] = [0, 0]
  await sleep((probe.initialDelaySeconds ?? 0) * 1000)
  while (!ended.aborted) {
    const period = sleep(probe.periodSeconds * 1000)
    const failure = await attempt(probe, target).then(
      () => null,
      (error) => error.message,
    )
    if (ended.aborted) return
    successes = failure ? 0 : successes + 1
    failures = failure ? failures + 1 : 0
    if (successes === probe.successThreshold || failures === probe.failureThreshold) yield failure
    await period
  }
}

async function attempt({ httpGet, timeoutSeconds }, { spec, address }) {
  if (httpGet === undefined) throw new Error('the stand-in has only HTTP probes')
  const port = spec.ports?.find(({ name }) => name === httpGet.port)?.containerPort ?? httpGet.port
  const headers = Object.fromEntries(
    (httpGet.httpHeaders ?? []).map(({ name, value }) => [name, value]),
  )
  const { status, text } = await answerTo(
    { host: address, ...httpGet, port, headers },
    timeoutSeconds * 1000,
  )
  if (status >= 400) throw new Error(`${status} ${text.trim()}`)
}
