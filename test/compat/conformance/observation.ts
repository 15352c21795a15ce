/** Normalised output of a command. */
export interface Observation {
  readonly stdout: string
  readonly stderr: string
  readonly code: number | null
}
