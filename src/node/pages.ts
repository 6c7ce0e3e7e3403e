import { fileURLToPath } from 'node:url'

/** The folder with the pages for browsers. This file is one folder below `dist`, compiled or bundled. */
export const PAGES = fileURLToPath(new URL('../web', import.meta.url))
