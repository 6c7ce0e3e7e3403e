/** Role labels and term colours, shared by all parts of the page. */
import type { CoreScene, NodeScene } from '../../src/sim/play/scene.js'

/** Entries and nodes of one term share a colour. The term's number is always shown too. */
const HUES = [215, 150, 30, 285, 340, 60, 185, 110] as const

export function hueOf(term: number): string {
  const hue = HUES[term % HUES.length]
  return `light-dark(hsl(${hue} 65% 38%), hsl(${hue} 65% 66%))`
}

export function nodeCountLabel(count: number): string {
  return count === 1 ? '1 node' : `${count} nodes`
}

export function isLeading(core: CoreScene | null): boolean {
  return core?.role === 'leader' || core?.role === 'primary'
}

export function roleLabel({ life, core }: NodeScene): string {
  switch (life) {
    case 'down':
      return 'down'
    case 'paused':
      return 'paused'
    case 'refused':
      return 'refuses to start'
    case 'unrecorded':
      return 'not recorded'
    case 'starting':
      return 'starting'
    case 'up':
      if (core?.role === 'pre-candidate') return 'pre-candidate'
      return core?.role === 'view-change' ? 'in view change' : (core?.role ?? '')
  }
}

/** Describes a worker's `error` event, which has no message if the script failed to load. */
export function workerErrorMessage({ message }: { readonly message?: string }): string {
  return message ?? 'a script could not be downloaded'
}
