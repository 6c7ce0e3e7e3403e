import { expect, it } from 'vitest'
import { AdmissionControl } from '../../../src/replica/driver/admission.js'

it('sheds in time when responses arrive in batches', () => {
  const inFlight = []
  const admission = new AdmissionControl({
    queueMs: 1_000,
    backlogMax: { pieces: 1e6, bytes: 1e9 },
    leads: () => false,
    admit: (one) => inFlight.push(one),
    reject: () => {},
  })
  const command = new Uint8Array(3_000)
  const latencies = []
  for (let now = 0, seq = 0; now <= 30_000; now += 10) {
    admission.tick(now)
    if (now % 900 === 0)
      for (const one of inFlight.splice(0, 45)) {
        admission.ended(one, true)
        latencies.push(now - one.since)
      }
    const request = { session: 1, seq: ++seq, ackedThrough: 0, command }
    admission.offer({ request, since: now, deadline: now + 5_000, isCopy: false, admission: null })
    admission.advance()
  }
  expect(latencies.length).toBeGreaterThan(1_400)
  expect(Math.max(...latencies)).toBeLessThanOrEqual(5_000)
})
