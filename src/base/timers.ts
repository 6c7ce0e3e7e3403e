/** The longest timer delay. Node and browsers fire timers with longer delays immediately. */
export const TIMER_MS_MAX: number = 2 ** 31 - 1
