import { execFile } from 'node:child_process'

/** Resolves with the program's output. The error of a program that fails contains what it printed. */
export function run(program, args, { input, ...options } = {}) {
  return new Promise((done, failed) => {
    const child = execFile(program, args, { maxBuffer: 2 ** 28, ...options }, (error, output) =>
      error ? failed(new Error(`${error.message}${output}`)) : done(output),
    )
    // A program that ends before it has read its input is judged by its exit code.
    child.stdin.on('error', () => {}).end(input)
  })
}
