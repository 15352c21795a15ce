// Checks for the fields of JSON from a file or another member. The status page imports this file, so it must not need
// Node.js. A library of schemas would cost every member over 60 KiB of heap.

export type JsonFields = Readonly<Record<string, unknown>>

export const isObject = (value: unknown): value is JsonFields => typeof value === 'object' && value !== null

/** Returns the fields of an object, and none for any other value. */
export const recordOf = (value: unknown): JsonFields => (isObject(value) ? value : {})

/** Returns the fields of an object in JSON, and none for any other text. */
export function parseFields(text: string): JsonFields {
  try {
    return recordOf(JSON.parse(text))
  } catch {
    return {}
  }
}

export const isText = (value: unknown): value is string => typeof value === 'string'

export const areTexts = (value: unknown): value is readonly string[] => Array.isArray(value) && value.every(isText)

/** Tells whether the value is an ID as `hexId` writes it. */
export const isHexId = (value: unknown): value is string => isText(value) && /^[0-9a-f]{1,16}$/.test(value)
