// Builds the pages under web/ into dist/web, each a folder that any web server can serve: `npm run build` does, after the sources.
// `node scripts/web.mjs --watch` does it again at every change; a node reads the files at each request.
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { build } from 'vite'
import { licensesOf } from './licenses.mjs'

const root = resolve(import.meta.dirname, '..')
/** On a busy machine it would print where its time went. */
const rolldownOptions = { checks: { bundlerTimings: false } }
/** A page has the name of the build as a node has it (core-build.mjs). */
const coreBuild = {
  name: 'core-build',
  load: (id) =>
    resolve(id) === join(root, 'src/diagnostics/incident/build.ts')
      ? readFileSync(join(root, 'dist/diagnostics/incident/build.js'), 'utf8')
      : null,
}
const isWatching = process.argv.includes('--watch')

/** Vite's own list of licenses leaves out the workers, which it bundles apart, before their page. */
function licensePlugins() {
  const modules = new Set()
  const add = (_, files) => {
    for (const id of Object.values(files).flatMap((file) => file.moduleIds ?? [])) modules.add(id)
  }
  function generateBundle(options, files) {
    add(options, files)
    this.emitFile({ type: 'asset', fileName: 'LICENSES.txt', source: licensesOf([...modules]) })
  }
  return {
    ofWorker: { name: 'licenses', generateBundle: add },
    ofPage: { name: 'licenses', generateBundle },
  }
}

for (const page of ['dashboard', 'playground']) {
  const licenses = licensePlugins()
  await build({
    configFile: false,
    root: join(root, 'web', page),
    // Relative, so that a folder works under any path.
    base: './',
    logLevel: 'warn',
    plugins: [licenses.ofPage],
    oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
    build: {
      outDir: join(root, 'dist/web', page),
      emptyOutDir: true,
      // Content-Security-Policy: no inline script, no data: address.
      assetsInlineLimit: 0,
      modulePreload: { polyfill: false },
      reportCompressedSize: false,
      watch: isWatching ? {} : null,
      rolldownOptions,
    },
    worker: { format: 'es', plugins: () => [coreBuild, licenses.ofWorker], rolldownOptions },
  })
}
