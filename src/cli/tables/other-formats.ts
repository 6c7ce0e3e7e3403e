/** Recognises files that an import does not read, and says how to convert them. */

const SQL =
  /^(--\s|\/\*|(pragma|begin|create|insert|drop|set|start|use)\s[^,\n]*[;(=]|begin;|(create table|insert into)\s)/i
const OTHER_DUMP = /(PostgreSQL|MySQL|MariaDB)( database)? dump|^PGDMP/
const SEPARATORS = [',', ';', '\t', '|']

export interface InputNames {
  /** The input file's name. Absent for stdin. */
  readonly file?: string | undefined
  readonly table?: string | undefined
}

/** Given the start of a rejected input, returns advice for its format, or null if unrecognized. */
export function conversionAdvice(
  start: string,
  { file = 'FILE', table }: InputNames,
): string | null {
  const head = start.trimStart()
  if (table === undefined && head.startsWith('['))
    return 'this is a JSON array: import its objects with --table NAME --key FIELD'
  if (table !== undefined && head.startsWith('{"format":"quorate-tables"'))
    return 'this is an export, which names its tables and keys: omit --table and --key'
  if (/^([[{<]|\/\/|\/\*.*?\*\/\s*[[{])/s.test(head)) return null
  // Show a placeholder for a file name that would need shell-specific quoting.
  const path = /^[\w./][\w./-]*$/.test(file) ? file : 'FILE'
  const name = table ?? 'TABLE'
  const advice = (what: string, command: string) =>
    `this is ${what}. Convert it with \`${command} > rows.json\`, and import that with --table and --key`
  const psql = `psql -At -c "SELECT json_agg(t) FROM ${name} t"`
  const select = `"SELECT * FROM [${name}]"`
  if (head.startsWith('SQLite format 3'))
    return advice('an SQLite database', `sqlite3 -json ${path} ${select}`)
  if (/^\w+\s*$|^\w+ *\r?\n-{3}/.test(head) && /^\w*json|\n-{3}/.test(head))
    return `this is psql's table output: run it with -At, as in \`${psql}\``
  const dump = OTHER_DUMP.exec(head)
  if (dump?.[1]?.startsWith('M'))
    return `this is a ${dump[1]} dump: select its rows there with JSON_OBJECT`
  if (dump !== null) return advice('a Postgres dump, which must be restored first', psql)
  if (SQL.test(head)) return advice('SQL', `sqlite3 -json :memory: ".read ${path}" ${select}`)
  const [first = ''] = head.split(/[\r\n]/).filter((line) => /[,;\t|]/.test(line))
  if (first === '' || /^\s*[[{]/.test(first)) return null
  const separator = SEPARATORS.reduce((a, b) =>
    first.split(b).length > first.split(a).length ? b : a,
  )
  const separated = separator === ',' ? '' : ` ".separator ${separator.replace('\t', '\\t')}"`
  return advice(
    'CSV',
    `sqlite3 -csv :memory:${separated} ".import ${path} t" ".mode json" "SELECT * FROM t"`,
  )
}
