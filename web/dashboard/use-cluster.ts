/** Polls the node for the cluster's state once per second while the page is visible. */
import { useEffect, useState } from 'preact/hooks'
import type { ClusterAnswer, Sample } from '../../src/replica/dashboard-answers.js'
import { ApiError, post } from './api.js'
import { CLUSTER_CHANGED_EVENT } from './faults.js'

const EVERY_MS = 1_000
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
}

const NOTHING: ClusterPollState = { cluster: null, samples: [], problem: '', needsLogin: false }

export function useCluster(): ClusterPollState {
  const [seen, setSeen] = useState(NOTHING)
  useEffect(() => {
    let last = NOTHING
    let timer = 0
    let isEnded = false
    const ask = async () => {
      try {
        const since = last.samples.at(-1)?.atMs ?? 0
        const cluster = await post<ClusterAnswer>('cluster', { since })
        const fresh = cluster.samples.map((sample) => withLatency(sample, cluster))
        const samples = [...last.samples, ...fresh].slice(-SAMPLES_MAX)
        last = { cluster, samples, problem: '', needsLogin: false }
      } catch (error) {
        const needsLogin = error instanceof ApiError && LOGIN_CODES.includes(error.code)
        last = {
          ...last,
          problem: String(error instanceof Error ? error.message : error),
          needsLogin,
        }
      }
      if (isEnded) return
      setSeen(last)
      clearTimeout(timer)
      if (!document.hidden) timer = setTimeout(ask, EVERY_MS)
    }
    const askNow = () => {
      clearTimeout(timer)
      if (!document.hidden) ask()
    }
    document.addEventListener('visibilitychange', askNow)
    addEventListener(CLUSTER_CHANGED_EVENT, askNow)
    ask()
    return () => {
      isEnded = true
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', askNow)
      removeEventListener(CLUSTER_CHANGED_EVENT, askNow)
    }
  }, [])
  return seen
}

/** If this node served no requests, uses another node's latency for the newest sample. */
function withLatency(sample: Sample, { nodes, samples }: ClusterAnswer): Sample {
  if (sample.medianMs !== null || sample !== samples.at(-1)) return sample
  const other = nodes.find(({ status }) => status?.requestMedianUs !== undefined)?.status
  if (other === undefined || other === null) return sample
  const { requestMedianUs = 0, requestSlowestUs = 0 } = other
  return { ...sample, medianMs: requestMedianUs / 1_000, slowestMs: requestSlowestUs / 1_000 }
}
