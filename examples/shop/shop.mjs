// A state machine for `quorate dev --machine examples/shop/shop.mjs` (docs/library/define-machine.md).
import { defineMachine, stateMap } from 'quorate/machine'

export const shop = defineMachine({
  name: 'shop',
  state: { items: stateMap() },
  commands: {
    stock: ({ items }, sku, left) => items.set(sku, { left }),
    sell({ items }, sku, count) {
      const left = items.get(sku)?.left ?? 0
      if (left < count) throw new Error('sold out')
      items.set(sku, { left: left - count })
      return left - count
    },
  },
  queries: { left: ({ items }, sku) => items.get(sku)?.left ?? 0 },
})
