/** Parses the raw value of each setting. node/rules checks combinations. */
import { resolve } from 'node:path'
import { present } from '../../base/assert.js'
import type { RawSettings } from '../../node/rules/raw-settings.js'
import { usageError } from '../errors.js'
import { type Reader, text } from '../parse/values.js'
import { checkEtcdFlag, currentFlagName, isEtcdFlag } from './etcd-flags.js'
import { SETTINGS, type Section, type Setting } from './settings.js'
import type { RawSetting } from './written.js'

/** All settings. The join token has no flag, since other users could see it in the process list. */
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

/** Returns the absolute path of the data directory. */
export function dataDirOf(values: Values): string {
  return resolve(values['data-dir'] ?? `${settingOf(values, 'name')}.quorate`)
}

/** Returns the given settings that belong to one section of the node's configuration, by field. */
export function sectionOf<S extends Section>(values: Values, section: S): RawSettings[S] {
  const given = Object.entries(values).flatMap(([name, value]) => {
    const [of, field] = ROWS[name]?.key?.split('.') ?? []
    return of === section ? [[field, value]] : []
  })
  return Object.fromEntries(given)
}

/**
 * Parses the settings, and returns them with warnings about etcd flags that have no effect. Throws
 * CliError for the first invalid value.
 */
export function valuesOf(written: ReadonlyMap<string, RawSetting>): {
  readonly values: Values
  readonly warnings: readonly string[]
} {
  const values: Record<string, unknown> = {}
  const warnings: string[] = []
  for (const [key, { value, from }] of written) {
    const name = currentFlagName(key)
    if (name !== key && written.has(name)) continue
    if (isEtcdFlag(name)) {
      const warning = checkEtcdFlag(name, { value, from })
      if (warning !== null) warnings.push(warning)
      continue
    }
    const parsed = present(ROWS[name]).read(value)
    if ('problem' in parsed) throw usageError(`${from}: ${parsed.problem}`)
    values[name] = parsed.value
  }
  return { values: values as Values, warnings }
}
