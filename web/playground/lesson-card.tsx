/** The text of a lesson's current step, with Previous and Next buttons. */
import { LESSONS } from './lessons.js'
import type { View } from './messages.js'

export function LessonCard(props: {
  readonly view: View
  readonly isPlaying: boolean
  onNext(): void
  onPrevious(): void
  onRepeat(id: string): void
}) {
  const { view, isPlaying, onNext, onPrevious, onRepeat } = props
  const chosen = LESSONS.find(({ id }) => id === view.lesson?.id)
  if (chosen === undefined || view.lesson === null) return null
  const { part, isOver } = view.lesson
  const isEnd = isOver && part === chosen.parts.length
  const label = isOver ? 'Next' : isPlaying ? 'Watch …' : 'Continue'
  return (
    <section class="lesson" aria-label={`Lesson: ${chosen.title}`}>
      <h3>{chosen.title}</h3>
      <p class="muted">{chosen.about}</p>
      <p aria-live="polite">{chosen.parts[part - 1]?.text}</p>
      <p class="buttons">
        {/* Use aria-disabled, because a disabled button would lose the keyboard focus. */}
        <button
          type="button"
          aria-disabled={part === 1}
          onClick={part === 1 ? undefined : onPrevious}
        >
          Previous
        </button>
        <button
          type="button"
          class={isEnd ? '' : 'primary'}
          aria-disabled={!isOver && isPlaying}
          onClick={isEnd ? () => onRepeat(chosen.id) : onNext}
        >
          {isEnd ? 'Repeat' : label}
        </button>
        <span class="muted">
          {part} of {chosen.parts.length}
        </span>
        {isEnd && (
          <span class="muted">
            {view.scene.hasEnded
              ? 'The run has ended. Step back to see what led to it.'
              : 'The lesson is over. Now try to break the cluster yourself.'}
          </span>
        )}
      </p>
    </section>
  )
}
