import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it } from 'vitest'
import { handleSignals } from '../../../src/cli/signals.js'
import { MAIN } from './run.js'

it('there is always a handler for signals, as Node drops them otherwise', () => {
  const own = () => {}
  process.once('SIGINT', own)
  const heard: string[] = []
  const left: number[] = []
  const onRemoved = (name: string | symbol) => {
    if (name === 'SIGINT') left.push(process.listenerCount(name))
  }
  process.on('removeListener', onRemoved)
  const listener = (name: NodeJS.Signals) => void heard.push(name)
  handleSignals(['SIGINT', 'SIGTERM'], listener)
  process.removeListener('removeListener', onRemoved)
  expect(process.listeners('SIGINT')).toEqual([listener])
  expect(Math.min(...left)).toBeGreaterThan(0)
  process.emit('SIGINT', 'SIGINT')
  expect(heard).toEqual(['SIGINT'])
  for (const name of ['SIGINT', 'SIGTERM']) process.removeListener(name, listener)
})

const HIDDEN = '\u001b[?25l'
const SHOWN = '\u001b[?25h'

it('interrupting a progress bar restores the cursor', { tags: 'slow' }, async () => {
  const terminal = 'data:text/javascript,process.stderr.isTTY=true'
  const args = ['--import', terminal, MAIN, 'sim', '--seeds', '1..100000', '--jobs', '1']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'close')
  let told = ''
  for await (const chunk of child.stderr.setEncoding('utf8')) {
    if (!told.includes(HIDDEN) && (told + chunk).includes(HIDDEN)) child.kill('SIGINT')
    told += chunk
  }
  expect(await ended).toEqual([130, null])
  expect(told.lastIndexOf(SHOWN)).toBeGreaterThan(told.indexOf(HIDDEN))
})
