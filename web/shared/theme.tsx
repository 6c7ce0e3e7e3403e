/** The theme switch: light, dark or the system's setting. The choice is kept in localStorage. */
import { useState } from 'preact/hooks'

const SCHEMES = ['auto', 'light', 'dark'] as const
type Scheme = (typeof SCHEMES)[number]
const KEY = 'quorate.theme'

/** Applies the colour scheme to the page. Call it before the first render. */
export function applyTheme(scheme = savedTheme()): void {
  document.documentElement.style.colorScheme = scheme === 'auto' ? 'light dark' : scheme
}

function savedTheme(): Scheme {
  const saved = withStorage((storage) => storage.getItem(KEY))
  return SCHEMES.find((one) => one === saved) ?? 'auto'
}

/** Storage throws if it is full or blocked. The theme then lasts only until the next load. */
function withStorage<T>(use: (storage: Storage) => T): T | null {
  try {
    return use(localStorage)
  } catch {
    return null
  }
}

export function ThemeButton() {
  const [scheme, setScheme] = useState(savedTheme)
  const next = SCHEMES[(SCHEMES.indexOf(scheme) + 1) % SCHEMES.length] ?? 'auto'
  const change = () => {
    withStorage((storage) => storage.setItem(KEY, next))
    applyTheme(next)
    setScheme(next)
  }
  return (
    <button type="button" onClick={change} title={`Change to ${next}`}>
      Theme: {scheme}
    </button>
  )
}
