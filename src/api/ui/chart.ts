// A small line chart of the last hour.

import { element, setText } from './dom.ts'

/** Time spans of the axis, which grows with the available data. */
const SPANS_MIN = [1, 2, 5, 15, 60]
const HISTORY_MS = 60 * 60_000
/** Points older than `FINE_MS` are reduced to one per `COARSE_MS`, like on the server. */
const [FINE_MS, COARSE_MS] = [5 * 60_000, 10_000]
/** Points that are further apart than this are not connected by the line. */
const GAP_MS = 25_000
const [WIDTH, HEIGHT] = [300, 64]

interface Point {
  readonly atMs: number
  readonly value: number
}

export interface ChartTexts {
  readonly title: string
  readonly of: (value: number) => string
}

export class Chart {
  readonly root: HTMLElement
  readonly #texts: ChartTexts
  readonly #now = element('strong')
  readonly #top = element('span', 'top')
  readonly #start = element('span')
  readonly #picture = svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img' })
  readonly #area = svg('path', { class: 'area' })
  readonly #line = svg('path', { class: 'line' })
  #points: Point[] = []

  constructor(texts: ChartTexts) {
    this.#texts = texts
    this.#picture.append(
      svg('path', { class: 'grid', d: `M0 1H${WIDTH}M0 ${HEIGHT - 1}H${WIDTH}` }),
      this.#area,
      this.#line,
    )
    const caption = element('figcaption', '', element('span', '', texts.title), this.#now)
    const axis = element('div', 'axis', this.#start, element('span', '', 'now'))
    axis.ariaHidden = 'true'
    const plot = element('div', 'plot', this.#picture, this.#top)
    this.root = element('figure', '', caption, plot, axis)
  }

  /** Replaces all points. */
  restart(points: readonly { readonly atMs: number; readonly value: number | undefined }[]): void {
    this.#points = points.flatMap(({ atMs, value }) => (value === undefined ? [] : [{ atMs, value }]))
  }

  /** Adds a point, unless `value` is undefined, and redraws. `text` is the formatted value for the caption. */
  add(atMs: number, value: number | undefined, text: string): void {
    if (value !== undefined) this.#points.push({ atMs, value })
    this.#points = thinnedOut(this.#points, atMs)
    const age = (atMs - (this.#points[0]?.atMs ?? atMs)) / 60_000
    const spanMin = SPANS_MIN.find((span) => span >= age) ?? 60
    const highest = Math.max(0, ...this.#points.map((point) => point.value))
    const top = roundUp(highest)
    const lines = linesOf(this.#points).map((line) =>
      line.map((point) => ({
        x: WIDTH * (1 - (atMs - point.atMs) / (spanMin * 60_000)),
        y: HEIGHT - 1 - (HEIGHT - 2) * (top === 0 ? 0 : point.value / top),
      })),
    )
    const drawn = lines.map((line) => `M${line.map(({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`).join('L')}`)
    this.#line.setAttribute('d', drawn.join(''))
    const closed = lines.map((line, i) => `${drawn[i]}V${HEIGHT}H${line[0]?.x.toFixed(1)}Z`)
    this.#area.setAttribute('d', closed.join(''))
    setText(this.#now, text)
    setText(this.#start, `${spanMin} min ago`)
    setText(this.#top, top === 0 ? '' : this.#texts.of(top))
    const most = this.#points.length === 0 ? 'nothing yet' : `now ${text}, highest ${this.#texts.of(highest)}`
    this.#picture.setAttribute('aria-label', `${this.#texts.title}, last ${spanMin} min: ${most}`)
  }
}

function thinnedOut(points: readonly Point[], nowMs: number): Point[] {
  let keptMs = -Infinity
  return points.filter(({ atMs }) => {
    if (atMs < nowMs - HISTORY_MS || (atMs < nowMs - FINE_MS && atMs - keptMs < COARSE_MS * 0.9)) return false
    keptMs = atMs
    return true
  })
}

function linesOf(points: readonly Point[]): Point[][] {
  const lines: Point[][] = []
  let last: Point | undefined
  for (const point of points) {
    if (last === undefined || point.atMs - last.atMs > GAP_MS) lines.push([])
    lines.at(-1)?.push(point)
    last = point
  }
  return lines
}

/** Rounds up to 1, 2 or 5 times a power of ten, so that the scale rarely changes. */
function roundUp(value: number): number {
  if (value <= 0) return 0
  const power = 10 ** Math.floor(Math.log10(value))
  return ([1, 2, 5].find((step) => step * power >= value) ?? 10) * power
}

const svg = (tag: string, attributes: Readonly<Record<string, string>>): SVGElement => {
  const made = document.createElementNS('http://www.w3.org/2000/svg', tag)
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value)
  return made
}
