/** Parses the raw value of each setting. node/rules checks combinations. */
import { resolve } from 'node:path'
import { present } from '../base/assert.js'
import type { RawSettings } from '../node/rules/raw-settings.js'
import { usageError } from './errors.js'
import { isEtcdFlag, judge, plainName } from './etcd-flags.js'
import { type Reader, text } from './parse/values.js'
import type { Written } from './serve-written.js'
import { SETTINGS, type Section, type Setting } from './settings.js'

/** The token has no flag, since other users of the machine could read it. */
const ALL = { ...SETTINGS, 'join-token': { read: text('a token'), help: '' } }
const ROWS: Readonly<Record<string, Setting>> = ALL

type Name = keyof typeof ALL
type Value<K extends Name> = (typeof ALL)[K]['read'] extends Reader<infer T> ? T : never
type WithDefault = { [K in Name]: (typeof ALL)[K] extends { default: unknown } ? K : never }[Name]

/** The settings that were given, without defaults. */
export type Values = { [K in Name]?: Value<K> }

/** Returns the value that was given, or the default. */
export function settingOf<K extends WithDefault>(values: Values, name: K): NonNullable<Value<K>> {
  return (values[name] ?? ROWS[name]?.default) as NonNullable<Value<K>>
}

/** Returns an absolute path. */
export function dataDirOf(values: Values): string {
  return resolve(values['data-dir'] ?? `${settingOf(values, 'name')}.quorate`)
}

/** Returns the values of the settings that have a key in this part of the configuration. */
export function sectionOf<S extends Section>(values: Values, section: S): RawSettings[S] {
  const given = Object.entries(values).flatMap(([name, value]) => {
    const [of, field] = ROWS[name]?.key?.split('.') ?? []
    return of === section ? [[field, value]] : []
  })
  return Object.fromEntries(given)
}

/**
 * Throws CliError for the first invalid value. Returns warnings about flags of etcd that have no
 * effect.
 */
export function valuesOf(written: ReadonlyMap<string, Written>): {
  readonly values: Values
  readonly warnings: readonly string[]
} {
  const values: Record<string, unknown> = {}
  const warnings: string[] = []
  for (const [key, { value, from }] of written) {
    const name = plainName(key)
    if (name !== key && written.has(name)) continue
    if (isEtcdFlag(name)) {
      const warning = judge(name, { value, from })
      if (warning !== null) warnings.push(warning)
      continue
    }
    const parsed = present(ROWS[name]).read(value)
    if ('problem' in parsed) throw usageError(`${from}: ${parsed.problem}`)
    values[name] = parsed.value
  }
  return { values: values as Values, warnings }
}
