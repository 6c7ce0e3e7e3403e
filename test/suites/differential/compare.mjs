// Compares two answers. Values that belong to a cluster and not to its data are left out. Every accepted
// difference has a name and a reason, here and in docs/reference/etcd-compatibility.md.
const OWN = new Set(['cluster_id', 'member_id', 'raft_term'])
/** Longer remaining times are not compared: no lease that stays ends during a run. */
const LONG_TTL = 1_000

/**
 * Each function gets `{ etcd, ours }`, both normalised, and the request, and returns whether it explains their
 * difference.
 */
export const EXPLAINED = {
  'precondition-400': {
    why: 'FailedPrecondition is HTTP 400 from etcd 3.6 on, 412 before',
    holds: ({ etcd, ours }) =>
      etcd.status === 412 && ours.status === 400 && same(etcd.lines, ours.lines),
  },
  'field-error': {
    why: "an error has its text in `error` as well as in `message`; Debian's etcd 3.5.16 has only `message`",
    holds: ({ etcd, ours }) => {
      const twice = etcd.lines?.map((line) => ({ error: line.message, ...line }))
      return etcd.status >= 400 && same({ ...etcd, lines: twice }, ours)
    },
  },
  'words-of-json': {
    why: 'errors in JSON have another text than those of Go, which names the field',
    holds: ({ etcd, ours }) =>
      etcd.status === 400 && ours.status === 400 && isJsonError(etcd) && isJsonError(ours),
  },
  'unknown-enum': {
    why: "an unknown name of an enum's value is rejected, as by etcd 3.4; Debian's 3.5.16 ignores it",
    holds: ({ etcd, ours }) =>
      etcd.status === 200 &&
      ours.status === 400 &&
      /sort_order .* there is no "UP"/.test(ours.lines?.[0].message),
  },
  'delete-at-compacted': {
    why: 'a watch from the compacted revision gets a deletion in that revision; etcd 3.4.23 loses it',
    holds: ({ request, etcd, ours }) => {
      if (request.path !== '/v3/watch' || !same(etcd.others, ours.others)) return false
      const start = String(JSON.parse(request.body).create_request.start_revision)
      const lost = ({ type, kv }) => type === 'DELETE' && kv.mod_revision === start
      return same(
        etcd.events,
        ours.events.filter((event) => !lost(event)),
      )
    },
  },
  'order-of-ties': {
    why: 'a sorted range returns equal values in the order of their keys, and etcd in any order',
    holds: ({ request, etcd, ours }) => {
      const target = request.path === '/v3/kv/range' ? targetOf(JSON.parse(request.body)) : null
      const fields = Object.entries(FIELDS).filter(([name]) => target === null || name === target)
      return fields.some(([, field]) => same(untied(etcd, field), untied(ours, field)))
    },
  },
  'not-found-page': {
    why: 'an unknown path is answered in JSON as well, and with another text',
    holds: ({ etcd, ours }) =>
      etcd.status === 404 &&
      ours.status === 404 &&
      (etcd.lines[0]?.notJson !== undefined || etcd.lines[0]?.message === 'Not Found'),
  },
}

/** The field of a key by which a range is sorted. */
const FIELDS = {
  VERSION: 'version',
  CREATE: 'create_revision',
  MOD: 'mod_revision',
  VALUE: 'value',
}

function targetOf({ sort_target: target }) {
  return typeof target === 'number' ? Object.keys(FIELDS)[target - 1] : target
}

/** Orders keys that are equal in this field. Of the last such group before a limit, only the number is compared. */
function untied(value, field) {
  if (Array.isArray(value)) return value.map((one) => untied(one, field))
  if (typeof value !== 'object' || value === null) return value
  const { kvs, ...rest } = value
  const plain = Object.entries(rest).map(([name, inner]) => [name, untied(inner, field)])
  if (kvs === undefined) return Object.fromEntries(plain)
  const runs = []
  for (const kv of kvs) {
    const run = runs.at(-1)
    if (run !== undefined && run[0][field] === kv[field]) run.push(kv)
    else runs.push([kv])
  }
  for (const run of runs) run.sort((a, b) => (a.key < b.key ? -1 : 1))
  if (value.more && runs.length > 0) {
    const cut = runs.pop()
    runs.push({ [field]: cut[0][field], keys: cut.length })
  }
  return Object.fromEntries([...plain, ['kvs', runs]])
}

function isJsonError({ lines }) {
  const [line] = lines
  return lines.length === 1 && line.code === 3 && !String(line.message).startsWith('etcdserver:')
}

/** `{ same, explained }`: the name of the accepted difference, or null. */
export function compare(request, etcdAnswer, ourAnswer) {
  const etcd = normalise(request, etcdAnswer)
  const ours = normalise(request, ourAnswer)
  if (same(etcd, ours)) return { same: true, explained: null, etcd, ours }
  for (const [name, { holds }] of Object.entries(EXPLAINED))
    if (holds({ request, etcd, ours })) return { same: false, explained: name, etcd, ours }
  return { same: false, explained: null, etcd, ours }
}

function normalise({ path }, { status, lines }) {
  const plain = lines.map((line) => strip(line))
  if (path === '/v3/watch') return { status, ...joined(plain) }
  if (path === '/v3/lease/timetolive' || path === '/v3/lease/keepalive')
    for (const line of plain) coarseLease(line.result ?? line)
  // Leases with the same deadline have no defined order.
  if (path === '/v3/lease/leases')
    for (const line of plain) line.leases?.sort((a, b) => Number(a.ID) - Number(b.ID))
  return { status, lines: plain }
}

/** How the events of a watch are divided into messages depends on timing. */
function joined(lines) {
  const events = []
  const others = []
  for (const line of lines) {
    const { events: told, fragment, header, ...rest } = line.result ?? { error: line }
    events.push(...(told ?? []))
    if (Object.keys(rest).length > 0) others.push(rest)
  }
  return { events, others }
}

/** The remaining seconds of a long lease depend on timing, and etcd lists its keys in no order. */
function coarseLease(answer) {
  if (Number(answer.TTL) > LONG_TTL) answer.TTL = 'long'
  answer.keys?.sort()
}

function strip(value) {
  if (Array.isArray(value)) return value.map(strip)
  if (typeof value !== 'object' || value === null) return value
  const kept = Object.entries(value).filter(([name]) => !OWN.has(name))
  return Object.fromEntries(kept.map(([name, inner]) => [name, strip(inner)]))
}

function same(a, b) {
  return canonical(a) === canonical(b)
}

function canonical(value) {
  if (Array.isArray(value)) return `[${value.map(canonical).join()}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  const fields = Object.keys(value).sort()
  return `{${fields.map((name) => `${JSON.stringify(name)}:${canonical(value[name])}`).join()}}`
}
