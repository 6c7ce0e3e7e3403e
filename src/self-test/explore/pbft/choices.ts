/** Enumerates the subsets and combinations of short lists. */

export function subsets<T>(items: readonly T[]): T[][] {
  return choicesOf(items.map((one) => [one]))
}

/** Returns all choices of one element or none from each list, in the order of the lists. */
export function choicesOf<T>(lists: readonly (readonly T[])[]): T[][] {
  let choices: T[][] = [[]]
  for (const list of lists)
    choices = choices.flatMap((chosen) => [chosen, ...list.map((one) => [...chosen, one])])
  return choices
}
