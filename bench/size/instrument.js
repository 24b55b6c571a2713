// Builds a copy of the library that counts its steps: function calls, loop iterations, and the items that it
// spreads or copies into a Map or Set. Unlike time, the count is the same on every machine.
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { compileFunction } from 'node:vm';
import { build } from 'rolldown';
import { parseAst } from 'rolldown/parseAst';

const modules = join(import.meta.dirname, '../../.modules');
/**
 * The simulated etcd and network, and loops over the bytes of one key or the parts of one value, which would count a
 * comparison of two keys, or the work of `JSON.stringify`, as dozens of calls.
 */
const uncounted = /^(testing\/|transport\/|base\/(bytes|json-writer))/;

/**
 * @param {(file: number, steps?: number) => void} count
 * @returns the exports of `conclave` with `World`, and the paths of the files by number
 */
export async function loadInstrumented(count) {
  const files = [];
  const input = join(modules, 'index.js');
  function transform(source, path) {
    if (path === input) return `${source}\nexport { World } from './testing/world.js';`;
    const file = relative(modules, path);
    return uncounted.test(file) ? undefined : instrument(source, files.push(file) - 1);
  }
  const { output } = await build({
    input,
    write: false,
    platform: 'node',
    external: ['etcd3', /^@grpc/],
    output: { format: 'cjs', codeSplitting: false, strict: true },
    plugins: [{ name: 'count-steps', transform }],
  });
  function countItems(file, source) {
    const items = typeof source?.next === 'function' ? [...source] : source;
    if (!ArrayBuffer.isView(items)) count(file, items?.length ?? items?.size ?? 0);
    return items;
  }
  const library = {};
  const evaluate = compileFunction(output[0].code, ['exports', 'require', '$count', '$countItems']);
  evaluate(library, createRequire(import.meta.url), count, countItems);
  return { library, files };
}

function instrument(source, file) {
  const insertions = [];
  function visit(node, parent) {
    if (node.id?.name === 'countWhile') return; // the simulated etcd and its timers use this binary search
    const [before, after] = wrapperOf(node, parent, file) ?? [];
    if (before) insertions.push([node.start, before]);
    for (const child of Object.values(node).flat()) if (child?.type) visit(child, node);
    if (after) insertions.push([node.end, after]);
  }
  visit(parseAst(source), {});
  insertions.sort(([a], [b]) => a - b).push([source.length, '']);
  return insertions.map(([at, text], i) => source.slice(insertions[i - 1]?.[0], at) + text).join('');
}

/** Returns the code to insert before and after a node. */
function wrapperOf(node, parent, file) {
  if (node === parent.body && /Function|^For|While/.test(parent.type))
    return node.type.endsWith('Statement') ? [`{$count(${file});`, '}'] : [`($count(${file}),`, ')'];
  const isCopied = ['Map', 'Set'].includes(parent.callee?.name) && node === parent.arguments[0];
  return isCopied || parent.type === 'SpreadElement' ? [`$countItems(${file},`, ')'] : undefined;
}
