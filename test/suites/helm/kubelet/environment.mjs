// The variables of a container. They are resolved at each start, so a restart sees a changed ConfigMap.

export async function environmentOf(api, pod, container) {
  const { namespace } = pod.metadata
  const env = pod.spec.enableServiceLinks ? await serviceLinks(api, namespace) : {}
  for (const { prefix = '', secretRef, configMapRef } of container.envFrom ?? []) {
    const data = await dataOf(api, namespace, { secret: secretRef, configMap: configMapRef })
    for (const [key, value] of Object.entries(data)) env[prefix + key] = String(value)
  }
  for (const { name, value = '', valueFrom } of container.env ?? []) {
    const found = valueFrom ? await referredValue(api, pod, valueFrom) : expand(value, env)
    if (found !== undefined) env[name] = String(found)
  }
  return env
}

/** Replaces `$(NAME)` if that variable is defined, and `$$` by `$`. */
export function expand(text, env) {
  return text.replace(/\$\$|\$\(([^)]+)\)/g, (all, name) => (name ? (env[name] ?? all) : '$'))
}

/** The keys and values of a Secret or a ConfigMap. */
export async function dataOf(api, namespace, { secret, configMap }) {
  const { name, secretName = name, optional } = secret ?? configMap
  const path = secret ? `secrets/${secretName}` : `configmaps/${name}`
  const { data = {} } = await api.get(`/api/v1/namespaces/${namespace}/${path}`).catch((error) => {
    if (error.status === 404 && optional) return {}
    throw error
  })
  const decoded = ([key, value]) => [key, Buffer.from(value, secret ? 'base64' : 'utf8')]
  return Object.fromEntries(Object.entries(data).map(decoded))
}

export function fieldOf(pod, { fieldPath }) {
  const [, path, key] = /^([\w.]+)(?:\['(.*)'\])?$/.exec(fieldPath)
  const value = path.split('.').reduce((object, field) => object[field], pod)
  return key === undefined ? value : (value?.[key] ?? '')
}

async function referredValue(api, pod, source) {
  const { fieldRef, secretKeyRef: secret, configMapKeyRef: configMap } = source
  if (fieldRef) return fieldOf(pod, fieldRef)
  if (!secret && !configMap) throw new Error(`the stand-in has no ${Object.keys(source)}`)
  const { name, key, optional } = secret ?? configMap
  const data = await dataOf(api, pod.metadata.namespace, { secret, configMap })
  if (data[key] === undefined && !optional) throw new Error(`${name} has no key ${key}`)
  return data[key]
}

/** Those of a Service named `quorate` have the same prefix as the settings of a node. */
async function serviceLinks(api, namespace) {
  const upper = (name) => name.toUpperCase().replaceAll('-', '_')
  const { items } = await api.get(`/api/v1/namespaces/${namespace}/services`)
  const env = {}
  for (const { metadata, spec } of items.filter(({ spec }) => spec.clusterIP !== 'None')) {
    const set = (name, value) => {
      env[`${upper(metadata.name)}_${name}`] ??= String(value)
    }
    set('SERVICE_HOST', spec.clusterIP)
    for (const { name, port } of spec.ports) {
      set('SERVICE_PORT', port)
      if (name) set(`SERVICE_PORT_${upper(name)}`, port)
      set('PORT', `tcp://${spec.clusterIP}:${port}`)
      set(`PORT_${port}_TCP`, `tcp://${spec.clusterIP}:${port}`)
      set(`PORT_${port}_TCP_PROTO`, 'tcp')
      set(`PORT_${port}_TCP_PORT`, port)
      set(`PORT_${port}_TCP_ADDR`, spec.clusterIP)
    }
  }
  return env
}
