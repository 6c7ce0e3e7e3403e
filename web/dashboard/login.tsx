/** The login form. With authentication enabled, the page has the logged-in user's permissions. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Panel } from '../shared/components.js'
import { logIn } from './api.js'
import { refreshViews } from './use-polled.js'

export function Login() {
  const [name, setName] = useState('')
  const [password, setPassword] = useState('')
  const [problem, setProblem] = useState('')
  const submit = () =>
    logIn(name, password).then(refreshViews, (error: Error) => setProblem(error.message))
  return (
    <Panel title="Log in">
      <p class="muted">Authentication is enabled. This page has your user's permissions.</p>
      <form
        class="login"
        onSubmit={(event) => {
          event.preventDefault()
          submit()
        }}
      >
        <label>
          User
          <input
            autocomplete="username"
            value={name}
            onInput={(event) => setName(event.currentTarget.value)}
          />
        </label>
        <label>
          Password
          <input
            type="password"
            autocomplete="current-password"
            value={password}
            onInput={(event) => setPassword(event.currentTarget.value)}
          />
        </label>
        {problem !== '' && <p role="alert">{problem}</p>}
        <button type="submit" class="primary">
          Log in
        </button>
      </form>
    </Panel>
  )
}

/** Asks for a login on a page that is in use. It is modal, since a row's dialog may be open. */
export function LoginDialog() {
  const dialog = useRef<HTMLDialogElement>(null)
  const show = () => dialog.current?.showModal()
  useLayoutEffect(show, [])
  return (
    <dialog
      ref={dialog}
      class="login-dialog"
      aria-label="Log in"
      // Escape could close the row's dialog too, and discard its edit.
      onKeyDown={(event) => event.key === 'Escape' && event.preventDefault()}
      onClose={show}
    >
      <Login />
    </dialog>
  )
}
