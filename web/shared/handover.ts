/** How the dashboard gives recordings to a playground that it has opened. */

/** The playground sends this when it is ready. */
export const HANDOVER = 'quorate-incident'

export type Handover =
  | { readonly files: readonly { readonly name: string; readonly bytes: Uint8Array }[] }
  | { readonly problem: string }
