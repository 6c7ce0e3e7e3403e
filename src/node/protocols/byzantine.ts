/**
 * The Byzantine behaviours that --enable-fault-injection can switch on, and how often each has
 * acted. The switches are in memory, except for `amnesia`, which takes effect at the next startup.
 */

export interface ByzantineKind {
  readonly kind: string
  /** Whether the node's previous run left this behaviour switched on. */
  readonly isOn: boolean
  set(on: boolean): void
  /** How many times the behaviour has acted since the node started. */
  acted(): number
}

export class ByzantineSwitches {
  readonly #known: readonly string[]
  readonly #kinds = new Map<string, ByzantineKind>()
  #on: ReadonlySet<string> = new Set()
  /** For each behaviour, how many times it had acted when it was last switched on. */
  readonly #actedBefore = new Map<string, number>()

  /** `known`: the names of all behaviours, including those that are added later. */
  constructor(known: readonly string[]) {
    this.#known = known
  }

  get kinds(): readonly string[] {
    return this.#known
  }

  add(kind: ByzantineKind): void {
    this.#kinds.set(kind.kind, kind)
    if (kind.isOn) this.#on = new Set([...this.#on, kind.kind])
    kind.set(this.#on.has(kind.kind))
  }

  /** Switches these behaviours on and all others off. An empty list makes the node correct. */
  set(kinds: readonly string[]): void {
    const before = this.#on
    this.#on = new Set(kinds)
    for (const [name, kind] of this.#kinds) {
      if (!before.has(name)) this.#actedBefore.set(name, kind.acted())
      kind.set(this.#on.has(name))
    }
  }

  /** Returns the behaviours that are switched on, and how many times each has acted since. */
  acts(): { readonly kind: string; readonly acted: number }[] {
    return [...this.#on].map((kind) => {
      const acted = this.#kinds.get(kind)?.acted() ?? 0
      return { kind, acted: acted - (this.#actedBefore.get(kind) ?? 0) }
    })
  }
}
