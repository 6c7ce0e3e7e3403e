// Reads the exports of each entry point from the compiled declarations, with API Extractor. It brings a compiler of its
// own, whereas TypeDoc needs the API of the project's, which TypeScript 7 does not have.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor'
import { ApiPackage } from '@microsoft/api-extractor-model'
import { ENTRY_POINTS } from '../entry-points.mjs'

const root = resolve(import.meta.dirname, '../..')
const compilerOptions = { module: 'nodenext', lib: ['es2023'], types: ['node'], skipLibCheck: true }

/** Returns the entry points with their `items`: the exports, and the types that they refer to. */
export function readEntryPoints() {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-api-'))
  const output = join(folder, 'quorate.api.json')
  const files = ENTRY_POINTS.map(({ module }) => join(root, 'dist', `${module}.d.ts`))
  const configs = files.map((file) =>
    ExtractorConfig.prepare({
      packageJsonFullPath: join(root, 'package.json'),
      configObject: {
        projectFolder: root,
        mainEntryPointFilePath: file,
        compiler: { overrideTsconfig: { compilerOptions, files }, skipLibCheck: true },
        docModel: { enabled: true, apiJsonFilePath: output, includeForgottenExports: true },
      },
    }),
  )
  const compilerState = CompilerState.create(configs[0])
  const messageCallback = (message) => {
    message.handled = message.logLevel !== 'error'
  }
  try {
    return ENTRY_POINTS.map((entry, i) => {
      const { errorCount } = Extractor.invoke(configs[i], { compilerState, messageCallback })
      if (errorCount > 0) throw new Error(`API Extractor cannot read ${files[i]}`)
      return { ...entry, items: ApiPackage.loadFromJsonFile(output).entryPoints[0].members }
    })
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Returns an item's doc comment as it was written, since API Extractor's copy lacks the indentation of examples. */
export function writtenComment(item) {
  const wordsOf = (text) => text.match(/\w+/g)?.sort().join()
  const parsed = item.tsdocComment?.emitAsTsdoc()
  // It invents this one for a constructor without a comment.
  if (parsed === undefined || parsed.includes('Constructs a new instance')) return ''
  const file = readFileSync(join(root, item.fileUrlPath ?? item.parent.fileUrlPath), 'utf8')
  return file.match(/\/\*\*.*?\*\//gs)?.find((one) => wordsOf(one) === wordsOf(parsed)) ?? parsed
}
