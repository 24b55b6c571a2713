// Updates results.md, in which the text between each pair of markers is generated.
import { readFileSync, writeFileSync } from 'node:fs';

const folder = new URL('../', import.meta.url);
const page = new URL('results.md', folder);

/** @param {string} text @param {Record<string, string>} parts the generated text, by marker name */
export function replaceSections(text, parts) {
  return Object.entries(parts).reduce((before, [name, part]) => {
    const [start, end] = [`<!-- measured: ${name} -->\n`, `\n<!-- end -->`];
    const from = before.indexOf(start);
    const to = before.indexOf(end, from);
    if (from < 0 || to < 0) throw new Error(`results.md has no markers for ${name}`);
    return `${before.slice(0, from + start.length)}\n${part}\n${before.slice(to)}`;
  }, text);
}

/** @param {Record<string, string>} parts */
export function writeResults(parts) {
  writeFileSync(page, replaceSections(readFileSync(page, 'utf8'), parts));
}

/** @param {string} name the file name */
export function writePlot(name, svg) {
  writeFileSync(new URL(name, folder), svg);
}
