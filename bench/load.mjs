// `npm run build && node bench/load.mjs [ROUNDS] [CHECKOUT]`: the CPU that a program needs to load the library, by `import` and by
// `require`. Medians of new processes, in turns.
import { execFileSync } from 'node:child_process'
import { resolve } from 'node:path'
import { report } from './support/report.mjs'

const [rounds = 9, cwd = resolve(import.meta.dirname, '..')] = process.argv.slice(2)

function cpuMs(type, statement) {
  const program = `const from = process.cpuUsage(); ${statement}
    const { user, system } = process.cpuUsage(from); console.log(String(user + system))`
  return (
    Number(execFileSync(process.execPath, ['--input-type', type, '-e', program], { cwd })) / 1_000
  )
}

for (const entry of ['quorate', 'quorate/client']) {
  const turns = Array.from({ length: Number(rounds) }, () => [
    cpuMs('module', `await import('${entry}')`),
    cpuMs('commonjs', `require('${entry}')`),
  ])
  const [imported, required] = [0, 1].map(
    (i) => turns.map((turn) => turn[i]).sort((a, b) => a - b)[turns.length >> 1],
  )
  report({ entry, imported, required })
  console.log(
    `${entry.padEnd(15)} import ${imported.toFixed(0)} ms, require ${required.toFixed(0)} ms: ${(imported / required).toFixed(2)}`,
  )
}
