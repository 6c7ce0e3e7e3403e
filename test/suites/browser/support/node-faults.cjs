// Loaded into a node with --require. While the file `slow-disk` is in its data directory, each sync takes as many ms as the
// file says. SIGUSR2 throws an error that nothing handles.
const fs = require('node:fs')
const { join } = require('node:path')

const { fdatasync } = fs
const file = join(process.argv[process.argv.indexOf('--data-dir') + 1], 'slow-disk')
fs.fdatasync = (fd, done) => {
  if (!fs.existsSync(file)) return fdatasync(fd, done)
  setTimeout(fdatasync, Number(fs.readFileSync(file, 'utf8')), fd, done)
}
process.on('SIGUSR2', () => {
  throw new Error('an error of the test')
})
