// Figures of the member that served the page: store, requests, charts and counters.

import { Chart } from './chart.js'
import { DomRows, element, part, setText } from './dom.js'
import type { KindFigures } from './figures.js'
import type { HistoryPoint } from './history.js'
import type { MetricsText } from './metrics-text.js'
import type { Picture } from './picture.js'
import { quotaOf } from './space-advice.js'
import { NOTHING, bytesText, countText, durationText, quantileText, secondsText, shortText } from './words.js'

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

export class OwnView {
  readonly #kinds = new DomRows<KindFigures>(part('kinds'), () => {
    const head = element('th')
    head.setAttribute('scope', 'row')
    const cells = [1, 2, 3].map(() => element('td', 'number'))
    const show = ({ kind, perSecond, p50, p99 }: KindFigures): void => {
      setText(head, KIND_NAMES[kind] ?? kind)
      const texts = [shortText(perSecond), quantileText(p50), quantileText(p99)]
      for (const [i, cell] of cells.entries()) setText(cell, texts[i] ?? '')
    }
    return { root: element('tr', '', head, ...cells), show }
  })
  readonly #facts = new DomRows<Fact>(part('facts'), () => {
    const [name, value] = [element('dt'), element('dd')]
    const show = (fact: Fact): void => {
      setText(name, fact.name)
      setText(value, fact.value)
    }
    return { root: element('div', '', name, value), show }
  })
  readonly #requests = new Chart({ title: 'Requests per second', of: shortText })
  readonly #latencies = new Chart({ title: 'Request latency, p99', of: secondsText })
  readonly #syncs = new Chart({ title: 'WAL sync, p99', of: secondsText })

  constructor() {
    part('charts').append(this.#requests.root, this.#latencies.root, this.#syncs.root)
  }

  /** Replaces the content of the charts by `recorded`, which are ordered by time. */
  remember(recorded: readonly HistoryPoint[]): void {
    this.#requests.restart(recorded.map(({ atMs, requestsPerSecond }) => ({ atMs, value: requestsPerSecond })))
    this.#latencies.restart(recorded.map(({ atMs, requestSeconds }) => ({ atMs, value: requestSeconds })))
    this.#syncs.restart(recorded.map(({ atMs, syncSeconds }) => ({ atMs, value: syncSeconds })))
  }

  show({ lost, metrics, figures, heardMs, members }: Picture): void {
    if (metrics === undefined || lost !== undefined) return
    const self = members.find(({ isSelf }) => isSelf)
    setText(part('own-title'), self === undefined || self.name === '' ? 'This member' : self.name)
    showStore(metrics)
    this.#facts.show(factsOf(metrics, heardMs), ({ name }) => name)
    if (figures === undefined) return
    const { kinds, requests, logSync } = figures
    this.#kinds.show(kinds, ({ kind }) => kind)
    part('no-requests').hidden = kinds.length > 0
    part('requests').hidden = kinds.length === 0
    this.#requests.add(heardMs, requests.perSecond, shortText(requests.perSecond))
    this.#latencies.add(heardMs, requests.p99?.seconds, quantileText(requests.p99))
    this.#syncs.add(heardMs, logSync.p99?.seconds, quantileText(logSync.p99))
  }
}

function showStore(metrics: MetricsText): void {
  const used = metrics.total('etcd_mvcc_db_total_size_in_bytes')
  const live = metrics.total('etcd_mvcc_db_total_size_in_use_in_bytes')
  const quota = quotaOf(metrics)
  const share = quota === undefined ? 0 : Math.min(1, used / quota)
  const [bar, fill] = [part('store-bar'), part('store-fill')]
  bar.hidden = quota === undefined
  fill.style.width = `${share * 100}%`
  const text = quota === undefined ? `${bytesText(used)}, no quota` : `${bytesText(used)} of ${bytesText(quota)}`
  bar.ariaValueNow = String(Math.round(share * 100))
  bar.ariaValueText = text
  bar.dataset['level'] = share >= 0.95 ? 'critical' : share >= 0.8 ? 'warning' : 'well'
  setText(part('store-text'), text)
  setText(part('store-note'), `${bytesText(Math.max(0, used - live))} of it can be reclaimed by defragmentation`)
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
    { name: 'Leases', value: leases.length === 0 ? NOTHING : count('quorate_leases') },
    { name: 'Pending proposals', value: count('etcd_server_proposals_pending') },
    { name: 'Memory', value: bytesText(metrics.total('process_resident_memory_bytes')) },
    { name: 'Version', value: build?.['version'] ?? NOTHING },
    { name: 'Commit', value: build?.['commit'] ?? NOTHING },
    { name: 'etcd API', value: metrics.samples('etcd_server_version')[0]?.labels['server_version'] ?? NOTHING },
    { name: 'Uptime', value: durationText(nowMs - 1000 * metrics.total('process_start_time_seconds')) },
  ]
}
