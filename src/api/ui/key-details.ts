// The revisions of one key. A value is read only when its revision is opened.

import { element } from './dom.js'
import { type GatewayClient, bytesField, fieldOf, listField, numberField, problemText, textField } from './gateway.js'
import { leaseText } from './key-list.js'
import { keyText, shortKeyText, valueText } from './key-text.js'
import { bytesText, countText, durationText } from './words.js'

const REVISIONS_SHOWN = 50
/** Characters of a value, and bytes of a key, that are shown. */
const TEXT_SHOWN = 16 * 1024

export async function readKeyDetails(gateway: GatewayClient, key: string): Promise<HTMLElement[]> {
  const body = await gateway.call('', 'quorate/history', { key: btoa(key), limit: REVISIONS_SHOWN, serializable: true })
  const compactRevision = numberField(body, 'compact_revision')
  const revisions = listField(body, 'revisions').map((found, i) => {
    const revision = numberField(found, 'revision')
    const title = `Revision ${countText(revision)}`
    if (fieldOf(found, 'deleted') === true) return element('p', '', `${title}: deleted`)
    const details = document.createElement('details')
    details.append(element('summary', '', `${title}: ${bytesText(numberField(found, 'size_bytes'))}`))
    const load = (): void =>
      void readRevision(gateway, key, Math.max(revision, compactRevision))
        .catch((error: unknown) => [element('p', 'note', problemText(error))])
        .then((parts) => details.append(...parts))
    details.addEventListener('toggle', load, { once: true })
    details.open = i === 0
    return details
  })
  const note =
    fieldOf(body, 'more') === true
      ? 'Older revisions: quorate history'
      : revisions.length === 0
        ? 'This key has no revisions.'
        : compactRevision > 0
          ? `History before revision ${countText(compactRevision)} is compacted.`
          : ''
  const title = element('h3', 'key', key.length > TEXT_SHOWN ? shortKeyText(key) : keyText(key))
  return [title, ...revisions, element('p', 'note', note)]
}

async function readRevision(gateway: GatewayClient, key: string, revision: number): Promise<HTMLElement[]> {
  const [kv] = listField(await gateway.call('', 'kv/range', { key: btoa(key), revision, serializable: true }), 'kvs')
  const value = bytesField(kv, 'value')
  const text = valueText(value)
  const facts = [`Version ${countText(numberField(kv, 'version'))}, value of ${bytesText(value.length)}`]
  if (text.length > TEXT_SHOWN) facts.push('only its start is shown')
  const lease = textField(kv, 'lease')
  if (lease !== '') facts.push(`lease ${leaseText(lease)}${await leftOf(gateway, lease)}`)
  return [element('p', 'note', facts.join(', ')), element('pre', '', text.slice(0, TEXT_SHOWN))]
}

/** Returns nothing without a leader, which alone knows the time. */
async function leftOf(gateway: GatewayClient, id: string): Promise<string> {
  const body = await gateway.call('', 'lease/timetolive', { ID: id }).catch(() => undefined)
  if (body === undefined) return ''
  const seconds = numberField(body, 'TTL')
  return seconds < 0 ? ' (ended)' : ` (${durationText(seconds * 1000)} left)`
}
