// Checks blocks of JSON and YAML.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, parseAllDocuments } from 'yaml'
import { z } from 'zod'
import { readHistory, readWatchHistory } from '../../dist/check/index.js'
import { gatherSettings } from '../../dist/cli/serve/written.js'
import { ROOT } from './read.mjs'

/** A document with one of these keys configures Kubernetes, Helm, Prometheus, Compose or a workflow. */
const FOREIGN = [
  'apiVersion',
  'spec',
  'dependencies',
  'scrape_configs',
  'groups',
  'services',
  'jobs',
]

const ofChart = (name) => parse(readFileSync(join(ROOT, 'deploy/helm/quorate', name), 'utf8'))

function problemsOf(check) {
  try {
    check()
    return []
  } catch (error) {
    return [error.message]
  }
}

/** The block is one value, or has one in each line. */
export function jsonProblems({ text }) {
  return problemsOf(() => {
    const [first] = (/^\{.*\}\n/.test(text) ? text.split('\n') : [text]).map((one) =>
      JSON.parse(one),
    )
    if (first.process !== undefined) readHistory(text)
    if (first.watch !== undefined) readWatchHistory(text)
  })
}

export function yamlProblems({ text }) {
  return parseAllDocuments(text).flatMap((document) =>
    problemsOf(() => {
      if (document.errors.length > 0) throw document.errors[0]
      const keys = Object.keys(document.toJS())
      if (keys.some((key) => FOREIGN.includes(key))) return
      const defaults = ofChart('values.yaml')
      if (!keys.some((key) => key in defaults)) return readSettings(String(document))
      z.fromJSONSchema(ofChart('values.schema.json')).parse(merged(defaults, document.toJS()))
    }),
  )
}

/** As Helm lays values over the defaults. */
function merged(defaults, values) {
  if (defaults?.constructor !== Object || values?.constructor !== Object) return values
  const entries = Object.entries(values).map(([key, one]) => [key, merged(defaults[key], one)])
  return { ...defaults, ...Object.fromEntries(entries) }
}

/** Throws for a name that `--config-file` does not know. */
function readSettings(text) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-blocks-'))
  try {
    const configFile = join(folder, 'node.yaml')
    writeFileSync(configFile, text)
    gatherSettings({ configFile }, () => 'cli')
  } finally {
    rmSync(folder, { recursive: true })
  }
}
