export interface RecordedLog {
  readonly name: string
  readonly outcomes: readonly object[]
}

export function replay(code: object, log: RecordedLog): object[]
