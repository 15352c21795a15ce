// Values and their changes as `history`, `watch` and `get` show them to people.

import { EMPTY_BYTES, equalBytes } from '../../../base/index.ts'
import { describeValue, diffLines, managerOfChange, readMetadata, yamlOfValue } from '../../../kubernetes/index.ts'
import type { mvccpb } from '../../../proto/index.ts'

/** A one-line value of at least this length is split into lines like JSON, so that its diff is readable. */
const LONG_LINE = 100

/** Returns the Kubernetes field manager that made a put. The name is not yet escaped for a terminal. */
export function fieldManagerOf(before: Uint8Array | undefined, after: Uint8Array): string | undefined {
  const metadata = readMetadata(after)
  return metadata && managerOfChange(readMetadata(before ?? EMPTY_BYTES), metadata)
}

/** Returns a unified diff, or the whole value where there is none to compare it with. */
export async function valueDiffLines(
  key: Uint8Array,
  before: Uint8Array | undefined,
  after: Uint8Array,
  showSecrets: boolean,
): Promise<string[]> {
  if (before !== undefined && equalBytes(before, after)) return ['(the same value)']
  const now = await describeValue(key, after, { showSecrets })
  if (now.format === 'binary' || now.format === 'encrypted') return [now.text]
  const old = await describeValue(key, before ?? EMPTY_BYTES, { showSecrets })
  const textOf = ({ format, text }: typeof now): string =>
    format === 'kubernetes' ? text : format === 'text' ? splitJson(text) : ''
  const lines = await diffLines(textOf(old), textOf(now))
  return lines.length === 0 && now.format === 'kubernetes' ? ['(no change that kubectl would show)'] : lines
}

/** Splits compact JSON after its commas, without changing a character. */
function splitJson(text: string): string {
  const isCompactJson = text.length > LONG_LINE && /^[[{]/.test(text) && !text.trimEnd().includes('\n')
  return isCompactJson ? text.replace(/"(?:[^"\\]|\\.)*"?|,/g, (token) => (token === ',' ? ',\n' : token)) : text
}

export const yamlText = ({ key, value, modRevision }: mvccpb.KeyValue, showSecrets: boolean): Promise<string> =>
  yamlOfValue(key, value, { showSecrets, modRevision })

/** Starts a YAML document with comments. These must contain no line breaks or other control characters. */
export const yamlHead = (comments: readonly string[]): string =>
  `---\n${comments.map((line) => `# ${line}\n`).join('')}`
