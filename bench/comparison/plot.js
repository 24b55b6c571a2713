// Draws the throughput chart: one group of bars per scenario, each with its own scale.
import { formatMedian } from './statistics.js';

const width = 760;
const barsFrom = 170;
const barsWidth = width - barsFrom - 120;
const barHeight = 14;
const lineHeight = 19;
const titleHeight = 30;

const style = `text { font: 13px system-ui, sans-serif; fill: #333 } .title { font-weight: 600 }
rect { fill: #a9b4c0 } .own { fill: #1f6feb }
@media (prefers-color-scheme: dark) { text { fill: #ccc } rect { fill: #5b6671 } .own { fill: #4c8dff } }`;

/**
 * @param {{ scenario: import('./scenarios.js').Scenario, results: object }[]} compared
 * @param {Record<string, import('./testbed.js').Peer>} peers
 * @returns {string} an SVG
 */
export function plot(compared, peers) {
  let y = 0;
  const lines = [];
  const text = (x, content, attributes = '') =>
    lines.push(`<text x="${x}" y="${y + barHeight - 3}"${attributes}>${escape(content)}</text>`);
  for (const { scenario, results } of compared) {
    y += titleHeight - lineHeight;
    text(0, scenario.title.replaceAll('`', ''), ' class="title"');
    y += lineHeight + 3;
    const most = Math.max(...Object.values(results).map(({ rate }) => rate.value));
    for (const [name, { rate }] of Object.entries(results)) {
      const length = Math.max(1, Math.round((barsWidth * rate.value) / most));
      text(barsFrom - 8, peers[name].title.replaceAll('`', ''), ' text-anchor="end"');
      lines.push(
        `<rect x="${barsFrom}" y="${y}" width="${length}" height="${barHeight}"${name === 'conclave' ? ' class="own"' : ''}/>`,
      );
      text(barsFrom + length + 6, formatMedian(rate));
      y += lineHeight;
    }
  }
  const open = `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${y}" viewBox="0 0 ${width} ${y}" role="img">`;
  return [
    open,
    '<title>Operations per second</title>',
    `<style>${style}</style>`,
    ...lines,
    '</svg>',
    '',
  ].join('\n');
}

const escape = (text) => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
