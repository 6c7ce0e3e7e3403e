/** Unit tests share worker processes, so a stubbed global or variable must not outlive its test file. */
import { afterAll, vi } from 'vitest'

afterAll(() => {
  vi.unstubAllGlobals()
  vi.unstubAllEnvs()
})
