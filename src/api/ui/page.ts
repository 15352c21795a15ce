// The status page: refreshes every two seconds while it is visible.

import { AccessView } from './access-view.js'
import { ClientsView } from './clients-view.js'
import { elementById } from './dom.js'
import { GatewayClient } from './gateway.js'
import { fetchHistory } from './history.js'
import { EventHistoryView } from './journal-view.js'
import { LocalMemberView } from './member-view.js'
import { MembersView } from './members-view.js'
import { Navigation } from './navigation.js'
import { PageModelLoader } from './page-model.js'
import { HealthSummaryView } from './health-summary-view.js'

const INTERVAL_MS = 2000
/** After a gap between refreshes longer than this, the charts are reloaded from the member's history. */
const SILENCE_MS = 10_000

const gateway = new GatewayClient()
const loader = new PageModelLoader(gateway)
let wake = (): void => undefined
const localView = new LocalMemberView()
const views = [
  new HealthSummaryView(),
  new AccessView(gateway, () => wake()),
  new MembersView(),
  new EventHistoryView(),
  localView,
  new ClientsView(),
  new Navigation(gateway),
]
let heardMs = 0

const pause = (limitMs: number | undefined): Promise<void> =>
  new Promise((resolve) => {
    wake = resolve
    if (limitMs !== undefined) setTimeout(resolve, limitMs)
  })

document.addEventListener('visibilitychange', () => wake())
window.addEventListener('online', () => wake())

for (;;) {
  const startedMs = performance.now()
  const model = await loader.observe()
  if (model.lost === undefined) {
    // The fetch may fail: a member of an earlier release does not serve history.json.
    if (model.heardMs - heardMs > SILENCE_MS) localView.remember(await fetchHistory().catch(() => []))
    heardMs = model.heardMs
  }
  for (const view of views) view.show(model)
  elementById('main').hidden = false
  await pause(Math.max(0, startedMs + INTERVAL_MS - performance.now()))
  while (document.hidden) await pause(undefined)
}
