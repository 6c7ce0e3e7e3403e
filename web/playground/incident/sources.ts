/** Loads recordings from the command line's server, the dashboard, or files that the user picks. */
import type { IncidentFile } from '../../../src/diagnostics/incident/incident.js'
import { HANDOVER, type Handover } from '../../shared/handover.js'

/** `source` comes from the URL. Resolves with no files if the user has to choose them. */
export function filesFrom(source: string): Promise<readonly IncidentFile[]> {
  if (source === 'files') return served()
  return source === 'dashboard' && window.opener !== null ? handedOver() : Promise.resolve([])
}

export function readChosenFiles(list: FileList | null): Promise<IncidentFile[]> {
  const read = async (file: File) => ({
    name: file.name,
    bytes: new Uint8Array(await file.arrayBuffer()),
  })
  return Promise.all([...(list ?? [])].map(read))
}

/** Fetches the recordings that `quorate incident open` serves. */
async function served(): Promise<IncidentFile[]> {
  const get = async (path: string) => {
    const response = await fetch(path).catch(() => null)
    if (response?.ok === true) return response
    throw new Error('The recordings are not served here. Is `quorate incident open` still running?')
  }
  const names: string[] = await (await get('recordings')).json()
  const read = async (name: string, i: number) => ({
    name,
    bytes: new Uint8Array(await (await get(`recordings/${i}`)).arrayBuffer()),
  })
  return Promise.all(names.map(read))
}

/** Receives the recordings from the dashboard that opened this page, which has the login. */
function handedOver(): Promise<readonly IncidentFile[]> {
  return new Promise((resolve, reject) => {
    addEventListener('message', ({ data, origin, source }: MessageEvent<Handover>) => {
      if (origin !== location.origin || source !== window.opener) return
      if ('files' in data) resolve(data.files)
      else reject(new Error(data.problem))
    })
    window.opener.postMessage(HANDOVER, location.origin)
  })
}
