/**
 * Removes empty variables, which Compose files and manifests set with `${NAME:-}` to mean no value.
 */
export function ignoreEmptyVariables(environment: NodeJS.ProcessEnv = process.env): void {
  for (const [name, value] of Object.entries(environment))
    if (value?.trim() === '' && /^(QUORATE|ETCD|ETCDCTL)_/.test(name)) delete environment[name]
}

/** etcdctl's variables whose flags have the same names here. */
const SHARED = [
  'ENDPOINTS',
  'CACERT',
  'CERT',
  'KEY',
  'INSECURE_SKIP_TLS_VERIFY',
  'INSECURE_TRANSPORT',
  'DIAL_TIMEOUT',
  'COMMAND_TIMEOUT',
  'USER',
  'PASSWORD',
  'WRITE_OUT',
  'HEX',
]

/** Unsupported variables that would change a command's behaviour, with what to use instead. */
const UNSUPPORTED: Readonly<Record<string, string>> = {
  DISCOVERY_SRV: 'list the nodes in --endpoints',
  AUTH_JWT_TOKEN: 'log in with --user',
}

/** Uses etcdctl's variables where Quorate's own are not set. Returns warnings. */
export function takeEtcdctlVariables(environment: NodeJS.ProcessEnv = process.env): string[] {
  // Never pair etcdctl's password with QUORATE_USER, which may be another user.
  const without = environment.QUORATE_USER === undefined ? '' : 'PASSWORD'
  for (const name of SHARED) {
    const value = environment[`ETCDCTL_${name}`]
    if (value !== undefined && name !== without) environment[`QUORATE_${name}`] ??= value
  }
  return Object.entries(UNSUPPORTED)
    .filter(([name]) => environment[`ETCDCTL_${name}`] !== undefined)
    .map(([name, instead]) => `ETCDCTL_${name} has no effect: ${instead}`)
}
