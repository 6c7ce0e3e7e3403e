import { onTestFinished } from 'vitest'
import { type Dns, serveRecords } from '../../../support/dns.mjs'

/** Starts a DNS server that ends with the test. */
export async function startDns(): Promise<Dns> {
  const dns = await serveRecords()
  onTestFinished(dns.close)
  return dns
}
