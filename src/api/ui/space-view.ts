// The picture of the space below a prefix: a row of blocks for each of two levels, and a table of the first.

import { element, part, setText, tableRow } from './dom.js'
import { shortKeyText } from './key-text.js'
import { linkTo } from './location.js'
import type { PrefixSpace, Space } from './usage.js'
import { bytesText, countText } from './words.js'

const ROWS_SHOWN = 10
/** Narrower blocks could not be clicked; they count as the rest. */
const BLOCK_SHARE_MIN = 0.005

/** Without `space`, shows only `note`. */
export function showSpace(space: Space | undefined, note = ''): void {
  const children = space?.children ?? []
  setText(part('space-summary'), space === undefined ? note : summaryOf(space))
  part('space-figure').hidden = children.length === 0
  part('space-picture').replaceChildren(...(space === undefined ? [] : withRest(space)))
  part('space-rows').replaceChildren(
    ...children
      .slice(0, ROWS_SHOWN)
      .map(({ prefix, keys, liveBytes, historyBytes }) =>
        tableRow(linkTo(shortKeyText(prefix), prefix), countText(keys), bytesText(liveBytes), bytesText(historyBytes)),
      ),
  )
}

const summaryOf = ({ keys, liveBytes, historyBytes, reclaimableBytes, isPartial }: Space): string =>
  `${countText(keys)} key${keys === 1 ? '' : 's'}, ${bytesText(liveBytes)} live, ${bytesText(historyBytes)} of history. ` +
  `A compaction would free ${bytesText(reclaimableBytes)}.${isPartial ? ' Only keys that you may read are counted.' : ''}`

/** Returns the columns of the first level, and one for the keys that have none. */
function withRest(space: Space): HTMLElement[] {
  const restBytes = space.bytes - shownOf(space, space.bytes).reduce((sum, { bytes }) => sum + bytes, 0)
  const rest = element(
    'div',
    'column rest',
    element('span', '', 'other keys', element('small', '', bytesText(restBytes))),
  )
  rest.style.width = `${(100 * restBytes) / space.bytes}%`
  return [...columnsOf(space, space.bytes), ...(restBytes > space.bytes * BLOCK_SHARE_MIN ? [rest] : [])]
}

const shownOf = ({ children }: PrefixSpace, totalBytes: number): PrefixSpace[] =>
  children.filter(({ bytes }) => bytes >= totalBytes * BLOCK_SHARE_MIN)

/** Returns a column for each child: its block, and below it the columns of its children. */
const columnsOf = (parent: PrefixSpace, totalBytes: number): HTMLElement[] =>
  shownOf(parent, totalBytes).map((child) => {
    const { prefix, bytes, liveBytes, historyBytes } = child
    const block = linkTo(shortKeyText(prefix.slice(parent.prefix.length)), prefix)
    block.append(element('small', '', bytesText(bytes)))
    block.title = `${shortKeyText(prefix)}: ${bytesText(liveBytes)} live, ${bytesText(historyBytes)} of history`
    block.style.setProperty('--live', `${(100 * liveBytes) / bytes}%`)
    const column = element('div', 'column', block, element('div', 'level', ...columnsOf(child, totalBytes)))
    column.style.width = `${(100 * bytes) / parent.bytes}%`
    return column
  })
