/** The code of docs/tables/migrations.md, as it stands there. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import module from 'node:module'
import { indexed, simulateTables, table } from 'quorate/tables'
import { z } from 'zod'
import type { Any } from '../model/program.ts'

export const RELEASES = ['original', 'widened', 'changed', 'narrowed']
const PAGE = readFileSync(new URL('../../../docs/tables/migrations.md', import.meta.url), 'utf8')
export const RECIPES = Array.from(PAGE.matchAll(/^### (.*)/gm), ([, title]) => title!)

export const codeOf = (title: string, nth = 0): string =>
  [...PAGE.split(`# ${title}\n`)[1]!.matchAll(/```[jt]s\n(.*?)```/gs)][nth]![1]!

export function evaluate(code: string, names: object = {}): Promise<Any> {
  const all = { assert, indexed, simulateTables, table, z, ...names }
  const script = (module as Any).stripTypeScriptTypes(`(async () => {${code}})()`)
  return new Function(...Object.keys(all), `return ${script}`)(...Object.values(all))
}

/** Returns the tables and functions that a recipe declares. */
export function recipeOf(title: string): Promise<Any> {
  const code = codeOf('Recipes') + codeOf(title)
  const names = Array.from(code.matchAll(/^(?:const|async function) (\w+)/gm), ([, name]) => name)
  return evaluate(`${code}\nreturn { ${names} }`)
}

/** Each release also has an index on fields that the load and the recipes change. */
export const layoutOf = (users: Any): Any => ({
  users: indexed(users, { ...users.indexes, load: { on: ['zip', 'name', 'visits'] } }),
})
