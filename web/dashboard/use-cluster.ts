/** Polls the node for the cluster's state once per second while the page is visible. */
import { useRef } from 'preact/hooks'
import type { ClusterAnswer, Sample } from '../../src/diagnostics/dashboard-answers.js'
import { ApiError, post } from './api.js'
import { usePolledRead } from './use-polled.js'

/** The number of samples that the charts keep: ten minutes' worth. */
const SAMPLES_MAX = 300
/** etcd reports a missing token as INVALID_ARGUMENT, and an expired one as UNAUTHENTICATED. */
const LOGIN_CODES = [3, 16]

export interface ClusterPollState {
  /** Null until the first response. */
  readonly cluster: ClusterAnswer | null
  readonly samples: readonly Sample[]
  /** The last request's error, or '' if it succeeded. */
  readonly problem: string
  readonly needsLogin: boolean
  /** True from a rejected login until the next response. Another user may have logged in since. */
  readonly isUserUnknown: boolean
}

interface History {
  readonly cluster: ClusterAnswer
  readonly samples: readonly Sample[]
}

export function useCluster(): ClusterPollState {
  const { answer, error } = usePolledRead('cluster', readCluster)
  const { cluster = null, samples = [] } = answer ?? {}
  const needsLogin = error instanceof ApiError && LOGIN_CODES.includes(error.code)
  const wasRejected = useRef(false)
  const isUserUnknown = needsLogin || (wasRejected.current && error !== null)
  wasRejected.current = isUserUnknown
  return { cluster, samples, problem: error?.message ?? '', needsLogin, isUserUnknown }
}

async function readCluster(signal: AbortSignal, last: History | null): Promise<History> {
  const known = last?.samples ?? []
  const since = known.at(-1)?.atMs ?? 0
  const cluster = await post<ClusterAnswer>('cluster', { since }, { signal })
  const fresh = cluster.samples.map((sample) => withLatency(sample, cluster))
  return { cluster, samples: [...known, ...fresh].slice(-SAMPLES_MAX) }
}

/** If this node served no requests, uses another node's latency for the newest sample. */
function withLatency(sample: Sample, { nodes, samples }: ClusterAnswer): Sample {
  if (sample.medianMs !== null || sample !== samples.at(-1)) return sample
  const other = nodes.find(({ status }) => status?.requestMedianUs !== undefined)?.status
  if (other === undefined || other === null) return sample
  const { requestMedianUs = 0, requestSlowestUs = 0 } = other
  return { ...sample, medianMs: requestMedianUs / 1_000, slowestMs: requestSlowestUs / 1_000 }
}
