// Events of `watch` for people: Kubernetes objects as YAML, with what has changed.

import { isKubernetesValue } from '../../../kubernetes/index.ts'
import { decodeKeyValue, type mvccpb } from '../../../proto/index.ts'
import { sanitizeForTerminal } from '../common/format.ts'
import { printableKey } from './text.ts'
import { valueDiffLines, fieldManagerOf, yamlHead, yamlText } from './values.ts'

/**
 * Formats a watch event. With `isYaml`, the result is a YAML document with the diff in its comments. Otherwise it is
 * only the diff, or undefined if the value is not a Kubernetes object.
 */
export async function readableEvent(
  event: mvccpb.Event,
  { isYaml, showsPrevious, showSecrets }: Readonly<Record<'isYaml' | 'showsPrevious' | 'showSecrets', boolean>>,
): Promise<string | undefined> {
  const [kv, before] = [decodeKeyValue(event.kv!), event.prevKv && decodeKeyValue(event.prevKv)]
  const isPut = event.type === 0
  if (!isYaml && ![kv, before].some((one) => one && isKubernetesValue(one.key, one.value))) return undefined
  const manager = isPut ? fieldManagerOf(before?.value, kv.value) : undefined
  const title = `${isPut ? 'PUT' : 'DELETE'} ${printableKey(kv.key)}, revision ${kv.modRevision}${manager ? `, by ${sanitizeForTerminal(manager)}` : ''}`
  const hasDiff = isPut && (!isYaml || before !== undefined)
  const lines = hasDiff ? await valueDiffLines(kv.key, before?.value, kv.value, showSecrets) : []
  const previous = showsPrevious && before ? await yamlText(before, showSecrets) : undefined
  const previousLines = previous === undefined ? [] : ['previous value:', ...previous.trimEnd().split('\n'), '']
  const comments = [title, ...[...previousLines, ...lines].map((line) => `  ${line}`)]
  if (!isYaml) return `${comments.join('\n')}\n`
  return yamlHead(comments) + (isPut ? await yamlText(kv, showSecrets) : '')
}
