/** The fields for editing or creating a key. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { formatBytes, fromBase64, parseBytes, toBase64, toEditableText } from './bytes.js'
import { SaveForm } from './save-form.js'
import { keyTarget, storedOf, type Version } from './store.js'

export function KeyEditor(props: {
  /** The key in base64, or null if the user enters it. */
  name: string | null
  /** The start of a new key's name. */
  suggestion?: string
  version: Version | null
  onDone: (name: string, text: string) => void
  onCancel: () => void
}) {
  // Keep the version that was opened, although the view follows the key.
  const [opened] = useState(() => storedOf(props.version))
  const [form] = useState(() => toEditableText(opened.value ?? new Uint8Array()))
  const [text, setText] = useState(form.text)
  const [typed, setTyped] = useState(props.suggestion ?? '')
  const keyInput = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => keyInput.current?.focus(), [])
  const name = props.name ?? toBase64(parseBytes(typed))
  return (
    <SaveForm
      target={keyTarget(name)}
      name={formatBytes(fromBase64(name))}
      opened={opened}
      isEdited={text !== form.text}
      edited={() => form.bytesOf(text)}
      compared={(value) => value}
      onDone={(outcome) => props.onDone(name, outcome)}
      onCancel={props.onCancel}
    >
      {props.name === null && (
        <label>
          Name
          <input
            ref={keyInput}
            class="mono"
            required
            placeholder={String.raw`text, with escapes such as \n, \x00 and \\`}
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
      )}
      {form.hasEscapes && (
        <p>
          This value is not plain text. Here <code>\x0d</code> is one byte in hex, and{' '}
          <code>\\</code> is a backslash.
        </p>
      )}
      <label for="value">New value</label>
      <textarea
        id="value"
        class="mono"
        rows={10}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
    </SaveForm>
  )
}
