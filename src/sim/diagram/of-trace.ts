/**
 * Converts the trace of a run, line by line, into a diagram. For traces of millions of lines, it
 * drops events that are too old to be shown.
 */
import { type Diagram, type Happening, selectEvents, type Weight } from './diagram.js'
import { asJsonObject, type JsonObject, messageWords, noteWords, recordsWords } from './words.js'

export const ROWS_MAX = 46
/** Number of events to keep. When there are twice as many, the older half is dropped. */
const REMEMBERED = 20_000

export class DiagramOfTrace {
  #happenings: Happening[] = []
  #forgotten = 0
  readonly #nodes = new Set<string>()
  /** Messages that were sent and have not arrived, by their text. */
  readonly #sent = new Map<string, { atMs: number; place: Happening }[]>()

  /** Takes one line of the trace, as passed to the option `trace`. */
  line(line: string): void {
    const match = /^ *([0-9.]+) (.*)$/s.exec(line)
    if (match === null) return
    const atMs = Number(match[1])
    const text = match[2] ?? ''
    const core = /^(\S+) ([<>]) (\{.*)$/s.exec(text)
    if (core !== null) {
      const value = asJsonObject(JSON.parse(core[3] ?? ''))
      if (value === null) return
      if (core[2] === '>') this.#input(atMs, core[1] ?? '', value)
      else this.#effect(atMs, core[1] ?? '', value)
      return
    }
    const life = /^(\S+): (starts|dies.*|refuses.*)$/s.exec(text)
    if (life !== null) {
      const label = life[2] ?? ''
      const begins = label === 'starts'
      const node = this.#node(life[1] ?? '')
      this.#add({
        kind: 'local',
        atMs,
        node,
        label,
        life: begins ? 'begins' : 'ends',
        weight: 3,
      })
      return
    }
    if (text.startsWith('nemesis: '))
      this.#add({ kind: 'note', atMs, label: text, tone: 'fault', weight: 3 })
    else if (text.startsWith('client: ')) {
      this.#add({ kind: 'note', atMs, label: clientWords(text), tone: 'client', weight: 2 })
    } else if (/^(faults end|the rest starts)/.test(text))
      this.#add({ kind: 'note', atMs, label: text, tone: 'fault', weight: 2 })
  }

  /** Adds a final note that says how the run failed or ended. */
  end(atMs: number, label: string): void {
    this.#add({ kind: 'note', atMs, label, tone: 'failure', weight: 3 })
  }

  diagram(rowsMax = ROWS_MAX): Diagram {
    const happenings = selectEvents(this.#happenings, rowsMax)
    const leftOut = this.#forgotten + this.#happenings.length - happenings.length
    return { nodes: [...this.#nodes].sort(), happenings, leftOut }
  }

  #input(atMs: number, node: string, input: JsonObject): void {
    this.#node(node)
    if (input.type === 'Persisted') this.#local(atMs, node, `batch ${input.batch} is on disk`, 1)
    const message = asJsonObject(input.message)
    if (input.type !== 'Receive' || message === null) return
    const from = this.#node(String(input.from))
    const { label, weight } = messageWords(message)
    const sent = this.#sent.get(`${from}>${node} ${label}`)
    const begun = sent?.shift()
    if (begun !== undefined) this.#remove(begun.place)
    const sentMs = begun?.atMs ?? atMs
    this.#add({ kind: 'message', atMs, sentMs, from, to: node, label, arrived: true, weight })
  }

  #effect(atMs: number, node: string, effect: JsonObject): void {
    this.#node(node)
    const type = effect.type
    if (type === 'Note') {
      const words = noteWords(asJsonObject(effect.note) ?? {})
      if (words !== null) this.#local(atMs, node, words.label, words.weight)
    } else if (type === 'Persist')
      this.#local(atMs, node, `${recordsWords(effect.records)} (batch ${effect.batch})`, 1)
    else if (type === 'Send') this.#send(atMs, node, effect)
    else if (type === 'SendSnapshot') this.#local(atMs, node, `snapshot for ${effect.to}`, 2)
  }

  #send(atMs: number, from: string, effect: JsonObject): void {
    const message = asJsonObject(effect.message)
    if (message === null) return
    const to = this.#node(String(effect.to))
    const { label, weight } = messageWords(message)
    const place: Happening = {
      kind: 'message',
      atMs,
      sentMs: atMs,
      from,
      to,
      label,
      arrived: false,
      weight,
    }
    const key = `${from}>${to} ${label}`
    const some = this.#sent.get(key)
    if (some === undefined) this.#sent.set(key, [{ atMs, place }])
    else some.push({ atMs, place })
    this.#add(place)
  }

  #local(atMs: number, node: string, label: string, weight: Weight): void {
    this.#add({ kind: 'local', atMs, node, label, life: null, weight })
  }

  #node(id: string): string {
    this.#nodes.add(id)
    return id
  }

  #add(happening: Happening): void {
    this.#happenings.push(happening)
    if (this.#happenings.length < 2 * REMEMBERED) return
    this.#forgotten += REMEMBERED
    this.#happenings = this.#happenings.slice(REMEMBERED)
    const oldest = this.#happenings[0]?.atMs ?? 0
    for (const [key, some] of this.#sent)
      if (some.every(({ atMs }) => atMs < oldest)) this.#sent.delete(key)
  }

  /**
   * Removes a message's send event once it arrives, as it is drawn only at its arrival. The event
   * is usually recent, so the search starts at the end.
   */
  #remove(place: Happening): void {
    const at = this.#happenings.lastIndexOf(place)
    if (at >= 0) this.#happenings.splice(at, 1)
  }
}

/** Strips the JSON syntax from a line like `client: {"type":"Write","key":1,"value":7} ok`. */
function clientWords(text: string): string {
  return text.replace(/[{}"]/g, '').replace('type:', '').replace(/,/g, ' ')
}
