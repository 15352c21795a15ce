// Lists in flags. etcd's tools read them as a record of Go's encoding/csv, so an item may stand in double quotes.

const FIELD = /(?:"((?:[^"]|"")*)"|([^",\n]*?))(,|\r?\n|\r?$)/y

/** Returns the fields of the first line that has any; undefined if there is none, or a quote is misplaced. */
export function csvFields(text: string): string[] | undefined {
  if (text === '') return []
  const record = text.replace(/^(?:\r?\n)+/, '')
  const pattern = new RegExp(FIELD)
  const fields: string[] = []
  for (let match; record !== '' && (match = pattern.exec(record)) !== null;) {
    const [, quoted, plain = '', end] = match
    fields.push(quoted?.replaceAll('""', '"') ?? plain)
    if (end !== ',') return fields
  }
  return undefined
}
