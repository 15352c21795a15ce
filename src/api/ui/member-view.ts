// Figures of the member that served the page: store, requests, charts and counters.

import { Chart } from './chart.ts'
import { DomRows, element, elementById, setText } from './dom.ts'
import type { RequestKindStats } from './rates-and-latencies.ts'
import type { HistoryPoint } from './history.ts'
import type { MetricsText } from './metrics-text.ts'
import type { PageModel } from './page-model.ts'
import { quotaOf } from './space-advice.ts'
import {
  NO_VALUE_TEXT,
  bytesText,
  countText,
  durationText,
  quantileText,
  secondsText,
  shortNumberText,
} from './words.ts'

const KIND_NAMES: Readonly<Record<string, string>> = {
  Range: 'Get',
  DeleteRange: 'Delete',
  Txn: 'Transaction',
  ReadonlyTxn: 'Read-only transaction',
  LeaseGrant: 'Lease grant',
  LeaseRevoke: 'Lease revoke',
}

interface Fact {
  readonly name: string
  readonly value: string
}

export class LocalMemberView {
  readonly #kinds = new DomRows<RequestKindStats>(elementById('kinds'), () => {
    const head = element('th')
    head.setAttribute('scope', 'row')
    const cells = [1, 2, 3].map(() => element('td', 'number'))
    const show = ({ kind, perSecond, p50, p99 }: RequestKindStats): void => {
      setText(head, KIND_NAMES[kind] ?? kind)
      const texts = [shortNumberText(perSecond), quantileText(p50), quantileText(p99)]
      for (const [i, cell] of cells.entries()) setText(cell, texts[i] ?? '')
    }
    return { root: element('tr', '', head, ...cells), show }
  })
  readonly #facts = new DomRows<Fact>(elementById('facts'), () => {
    const [name, value] = [element('dt'), element('dd')]
    const show = (fact: Fact): void => {
      setText(name, fact.name)
      setText(value, fact.value)
    }
    return { root: element('div', '', name, value), show }
  })
  readonly #requests = new Chart({ title: 'Requests per second', of: shortNumberText })
  readonly #latencies = new Chart({ title: 'Request latency, p99', of: secondsText })
  readonly #syncs = new Chart({ title: 'WAL sync, p99', of: secondsText })

  constructor() {
    elementById('charts').append(this.#requests.root, this.#latencies.root, this.#syncs.root)
  }

  /** Replaces the content of the charts by `recorded`, which are ordered by time. */
  remember(recorded: readonly HistoryPoint[]): void {
    this.#requests.restart(recorded.map(({ atMs, requestsPerSecond }) => ({ atMs, value: requestsPerSecond })))
    this.#latencies.restart(recorded.map(({ atMs, requestSeconds }) => ({ atMs, value: requestSeconds })))
    this.#syncs.restart(recorded.map(({ atMs, syncSeconds }) => ({ atMs, value: syncSeconds })))
  }

  show({ lost, metrics, rates, heardMs, members }: PageModel): void {
    if (metrics === undefined || lost !== undefined) return
    const self = members.find(({ isSelf }) => isSelf)
    setText(elementById('own-title'), self === undefined || self.name === '' ? 'This member' : self.name)
    showStore(metrics)
    this.#facts.show(factsOf(metrics, heardMs), ({ name }) => name)
    if (rates === undefined) return
    const { kinds, requests, logSync } = rates
    this.#kinds.show(kinds, ({ kind }) => kind)
    elementById('no-requests').hidden = kinds.length > 0
    elementById('requests').hidden = kinds.length === 0
    this.#requests.add(heardMs, requests.perSecond, shortNumberText(requests.perSecond))
    this.#latencies.add(heardMs, requests.p99?.seconds, quantileText(requests.p99))
    this.#syncs.add(heardMs, logSync.p99?.seconds, quantileText(logSync.p99))
  }
}

function showStore(metrics: MetricsText): void {
  const used = metrics.total('etcd_mvcc_db_total_size_in_bytes')
  const live = metrics.total('etcd_mvcc_db_total_size_in_use_in_bytes')
  const quota = quotaOf(metrics)
  const share = quota === undefined ? 0 : Math.min(1, used / quota)
  const [bar, fill] = [elementById('store-bar'), elementById('store-fill')]
  bar.hidden = quota === undefined
  fill.style.width = `${share * 100}%`
  const text = quota === undefined ? `${bytesText(used)}, no quota` : `${bytesText(used)} of ${bytesText(quota)}`
  bar.ariaValueNow = String(Math.round(share * 100))
  bar.ariaValueText = text
  bar.dataset['level'] = share >= 0.95 ? 'critical' : share >= 0.8 ? 'warning' : 'well'
  setText(elementById('store-text'), text)
  setText(elementById('store-note'), `${bytesText(Math.max(0, used - live))} of it can be reclaimed by defragmentation`)
}

function factsOf(metrics: MetricsText, nowMs: number): Fact[] {
  const count = (name: string): string => countText(metrics.total(name))
  const slow = metrics.total('etcd_debugging_mvcc_slow_watcher_total')
  const build = metrics.samples('quorate_build_info')[0]?.labels
  const leases = metrics.samples('quorate_leases')
  return [
    { name: 'Keys', value: count('etcd_debugging_mvcc_keys_total') },
    { name: 'Revision', value: count('etcd_debugging_mvcc_current_revision') },
    {
      name: 'Watchers',
      value: `${count('etcd_debugging_mvcc_watcher_total')}${slow === 0 ? '' : `, ${countText(slow)} slow`}`,
    },
    { name: 'Leases', value: leases.length === 0 ? NO_VALUE_TEXT : count('quorate_leases') },
    { name: 'Pending proposals', value: count('etcd_server_proposals_pending') },
    { name: 'Memory', value: bytesText(metrics.total('process_resident_memory_bytes')) },
    { name: 'Version', value: build?.['version'] ?? NO_VALUE_TEXT },
    { name: 'Commit', value: build?.['commit'] ?? NO_VALUE_TEXT },
    { name: 'etcd API', value: metrics.samples('etcd_server_version')[0]?.labels['server_version'] ?? NO_VALUE_TEXT },
    { name: 'Uptime', value: durationText(nowMs - 1000 * metrics.total('process_start_time_seconds')) },
  ]
}
