// A program that holds a directory until its parent ends. Its argument is the options, as JSON.
import { openTables } from 'quorate/tables'

process.on('disconnect', () => process.exit())
await openTables(JSON.parse(process.argv[2]), {}).open()
