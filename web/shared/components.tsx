/** Components shared by the dashboard and the playground. Their styles are in base.css. */
import type { ComponentChildren } from 'preact'

/** `plain` is neutral. Never rely on the colour alone: the text must say the same. */
export type Tone = 'plain' | 'good' | 'warn' | 'bad'

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>
}

/** A titled section of the page. Screen readers list it by its title. */
export function Panel(props: {
  title: string
  /** Controls for the whole panel, shown beside the title. */
  aside?: ComponentChildren
  children: ComponentChildren
}) {
  const id = `panel-${props.title.toLowerCase().replace(/\W+/g, '-')}`
  return (
    <section class="panel" aria-labelledby={id}>
      <header class="panel-head">
        <h2 id={id}>{props.title}</h2>
        {props.aside}
      </header>
      {props.children}
    </section>
  )
}
