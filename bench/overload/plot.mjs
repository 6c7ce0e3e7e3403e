// Throughput against offered load as SVG, with a panel for each link and value size.
import { number } from '../figures/markdown.mjs'
import { combinations, MATRIX, SYSTEMS } from './matrix.mjs'

const COLORS = { etcd: '#009e73', pbft: '#d55e00', raft: '#0072b2' }
const DASHES = { leader: 'none', follower: '5 4' }
const LIMIT_STYLE = 'stroke="#ddd" stroke-width="6"'
const COLUMNS = 4
const PANEL = { width: 190, height: 150, stepX: 215, stepY: 210 }
const MARGIN = { left: 70, top: 70 }
const LOAD_MAX = Math.max(...MATRIX.load)

const text = (x, y, words, attributes = 'text-anchor="middle"') =>
  `<text x="${x}" y="${y}" ${attributes}>${words}</text>`
const line = (points, style) => `<polyline points="${points.join(' ')}" fill="none" ${style}/>`
const stroke = (color, via) =>
  `stroke="${color}" stroke-width="2" stroke-dasharray="${DASHES[via]}"`
const matching = (points, fields) =>
  points.filter((point) => Object.keys(fields).every((key) => point[key] === fields[key]))

export function plot(points) {
  const { mbit, rttMs, size } = MATRIX
  const panels = combinations({ mbit, rttMs, size }).map((fields) => matching(points, fields))
  const width = MARGIN.left + COLUMNS * PANEL.stepX
  const height = MARGIN.top + Math.ceil(panels.length / COLUMNS) * PANEL.stepY
  const shareMax = Math.max(1.1, ...points.map(({ throughput }) => throughput))
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12">`,
    '<title>Throughput against offered load</title>',
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    ...legend(),
    ...panels.flatMap((own, i) => panel(own, i, shareMax)),
    text(width / 2, height - 16, "offered load, as a multiple of the link's limit"),
    text(
      -height / 2,
      18,
      "acknowledged writes, as a share of the link's limit",
      'text-anchor="middle" transform="rotate(-90)"',
    ),
    '</svg>\n',
  ].join('\n')
}

function legend() {
  return [
    ...MATRIX.system.map((system) => [SYSTEMS[system].label, stroke(COLORS[system], 'leader')]),
    ...MATRIX.via.map((via) => [`via ${via}`, stroke('#333', via)]),
    ['ideal', LIMIT_STYLE],
  ].flatMap(([label, style], i) => {
    const x = MARGIN.left + 140 * i
    return [line([x, 22, x + 32, 22], style), text(x + 40, 26, label, 'text-anchor="start"')]
  })
}

function panel(points, index, shareMax) {
  const column = index % COLUMNS
  const left = MARGIN.left + column * PANEL.stepX
  const top = MARGIN.top + Math.floor(index / COLUMNS) * PANEL.stepY
  const x = (load) => Math.round(left + (load / LOAD_MAX) * PANEL.width)
  const y = (share) => Math.round(top + (1 - share / shareMax) * PANEL.height)
  const [{ mbit, rttMs, valueBytes }] = points
  const parts = [
    text(x(LOAD_MAX / 2), top - 8, `${mbit} Mbit/s, ${rttMs} ms, ${number(valueBytes / 1_000)} KB`),
    line([x(0), y(0), x(1), y(1), x(LOAD_MAX), y(1)], LIMIT_STYLE),
    ...MATRIX.load.map((load) => text(x(load), y(0) + 18, load)),
  ]
  for (const share of [0, 0.25, 0.5, 0.75, 1]) {
    parts.push(line([x(0), y(share), x(LOAD_MAX), y(share)], 'stroke="#ddd"'))
    if (column === 0)
      parts.push(text(left - 6, y(share) + 4, `${100 * share} %`, 'text-anchor="end"'))
  }
  for (const series of combinations({ system: Object.keys(COLORS), via: MATRIX.via })) {
    const color = COLORS[series.system]
    const marks = matching(points, series).map(({ load, throughput }) => [x(load), y(throughput)])
    parts.push(line(marks, stroke(color, series.via)))
    for (const [cx, cy] of marks)
      parts.push(`<circle cx="${cx}" cy="${cy}" r="2.5" fill="${color}"/>`)
  }
  return parts
}
