/** Patches properties, and restores exactly what was there before, even a test's own fake. */

export class Replacements {
  readonly #before: [object, string, PropertyDescriptor | undefined][] = []

  set(target: object, values: Readonly<Record<string, unknown>>): void {
    for (const [name, value] of Object.entries(values))
      this.define(target, name, { value, writable: true })
  }

  define(target: object, name: string, descriptor: PropertyDescriptor): void {
    const before = Object.getOwnPropertyDescriptor(target, name)
    const { enumerable = false, configurable = true } = before ?? {}
    if (Reflect.defineProperty(target, name, { ...descriptor, enumerable, configurable }))
      this.#before.push([target, name, before])
  }

  undo(): void {
    for (const [target, name, before] of this.#before.splice(0).reverse())
      if (before === undefined) Reflect.deleteProperty(target, name)
      else Object.defineProperty(target, name, before)
  }
}
