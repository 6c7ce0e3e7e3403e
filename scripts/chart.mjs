// `node scripts/chart.mjs [--check]`: writes the plain manifest from the chart. With `--check` it writes nothing, and
// fails if the manifest is outdated. It needs helm.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { onPath } from './on-path.mjs'

const CHART = 'deploy/helm/quorate'
const HEADER = `# Written by \`node scripts/chart.mjs\` from ${CHART}.
# Three members behind the Service \`quorate\`, without TLS: every pod that reaches it can read and write all keys.
# For TLS, render the chart yourself, as docs/helm.md describes. Otherwise no pod starts until you accept that risk:
#
#   kubectl create configmap quorate-insecure --from-literal=accept=true
#
# To install it:
#
#   kubectl create secret generic quorate-cluster --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply --filename deploy/kubernetes.yaml
#   kubectl wait pod/quorate-0 --for=create
#   kubectl wait pod/quorate-0 --for=jsonpath={.status.phase}=Running --timeout=5m
#   kubectl exec quorate-0 -- quorate init
#
# Before you apply this over a running cluster, read docs/upgrades.md.
`
const INSECURE = 'name: QUORATE_INSECURE, value: "true"'
// The user accepts the open port, not this file. The reference is required, so a waiting pod names the ConfigMap.
const IF_ACCEPTED =
  'name: QUORATE_INSECURE, valueFrom: { configMapKeyRef: { name: quorate-insecure, key: accept } }'

function manifest() {
  const args = ['template', 'quorate', CHART, '--set', 'hooks=false,insecure=true']
  args.push('--set', 'compaction.retention=5m,compaction.whenFull=true')
  // Versions of helm differ in their empty lines.
  const rendered = execFileSync('helm', args, { encoding: 'utf8' }).replace(
    /^(# Source.*)?\n/gm,
    '',
  )
  return HEADER + rendered.replace(INSECURE, IF_ACCEPTED)
}

function write(path, text) {
  if (!process.argv.includes('--check')) return writeFileSync(path, text)
  if (readFileSync(path, 'utf8') === text) return
  console.error(`${path} is outdated: run node scripts/chart.mjs`)
  process.exitCode = 1
}

if (onPath('helm') === undefined) {
  console.error('helm is not installed: https://helm.sh/docs/intro/install')
  process.exit(1)
}
write('deploy/kubernetes.yaml', manifest())
