// Two versions of a definition. Plain JavaScript, so that a child process can import it.
import { defineMachine, stateMap } from 'quorate/machine'

export const shopOf = (version) =>
  defineMachine({
    name: 'shop',
    version,
    state: { items: stateMap() },
    commands: {
      stock: ({ items }, sku, left, since) => items.set(sku, { left, since }),
      sell({ items }, sku, count) {
        const item = items.get(sku)
        items.set(sku, { ...item, left: item.left - count })
        if (item.left < count) throw new Error('sold out')
        return item.left - count
      },
      crash: ({ items }) => items.get('none').left,
      ...(version >= 2 && {
        discontinue: { since: 2, run: ({ items }, sku) => items.delete(sku) },
      }),
    },
    queries: {
      item: ({ items }, sku) => items.get(sku),
      left: ({ items }, sku) => items.get(sku)?.left ?? 0,
    },
  })
