/** The playback controls and their keyboard shortcuts. */
import { useEffect, useRef } from 'preact/hooks'
import { useBlurAfterClick } from './focus.js'

/** Simulated ms per real ms. */
export const SPEEDS = { 'Very slow': 0.02, Slow: 0.06, Normal: 0.15, Fast: 1 } as const
export type Speed = keyof typeof SPEEDS
/** Caps a frame's duration, so that time does not jump when a background tab becomes visible. */
export const FRAME_MS_MAX = 100

export function PlaybackControls(props: {
  readonly clock: string
  readonly isAtStart: boolean
  readonly hasEnded: boolean
  readonly isPlaying: boolean
  readonly speed: Speed
  setSpeed(speed: Speed): void
  onPlay(): void
  onStep(): void
  onBack(): void
}) {
  const { clock, isAtStart, hasEnded, isPlaying, speed, setSpeed, onPlay, onStep, onBack } = props
  return (
    <fieldset class="buttons" aria-label="Time">
      <button type="button" onClick={onBack} disabled={isAtStart}>
        ◀ Back
      </button>
      <button type="button" class="primary" onClick={onPlay} disabled={hasEnded}>
        {isPlaying ? 'Pause' : 'Play'}
      </button>
      <button type="button" onClick={onStep} disabled={hasEnded}>
        Step ▶
      </button>
      <select
        aria-label="Speed"
        value={speed}
        onChange={({ currentTarget: { value } }) => {
          for (const one of Object.keys(SPEEDS) as Speed[]) if (one === value) setSpeed(one)
        }}
      >
        {Object.keys(SPEEDS).map((one) => (
          <option key={one}>{one}</option>
        ))}
      </select>
      <span class="number clock">{clock}</span>
    </fieldset>
  )
}

export function useKeys(keys: { readonly [key: string]: () => void }): void {
  const current = useRef(keys)
  current.current = keys
  useBlurAfterClick()
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      // Leave keys to a focused control. Buttons use the space bar, but not the arrow keys.
      const controls = event.key === ' ' ? 'button, select, input, summary' : 'select, input'
      const isControl = event.target instanceof Element && event.target.closest(controls)
      const run = current.current[event.key]
      if (run === undefined || isControl || event.ctrlKey || event.metaKey || event.altKey) return
      event.preventDefault()
      run()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [])
}
