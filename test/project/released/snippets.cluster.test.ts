import { transformSync } from 'esbuild';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster } from '../../support/rig/cluster.js';
import { documentedSnippets, runSnippet } from '../snippet-runner.js';
import { intentOf, type Snippet } from '../snippets.js';
import { releases } from './released.js';

/** Error messages in the output that the released manuals show, each with the part of it that has to stay. */
const messages: readonly (readonly [message: string, kept: string])[] = [
  ['mutex "report/daily": the callback that asks holds … already …', '…report/daily…'],
  [
    'hold on mutex "orders/42" … has been lost: the store refused the write, nothing was written',
    '…orders/42…',
  ],
  ['hold on mutex "orders/42" … was lost: it exceeded maxHoldMs (100 ms). …', '…orders/42…maxHoldMs…'],
  ['mutex "backup" was released by force by …: stuck', '…stuck…'],
  ['"why":"…a drill"', '"why":"…a drill…"'],
  ['WARN job attempt failed {', 'WARN …{'],
  ['ERROR job dead-lettered {', 'ERROR …{'],
];

/**
 * Some released programs order their steps with timers 20 ms apart, which a busy machine fires together. This `setTimeout`
 * shadows the global one in such a program, and lets the in-memory engine finish each step before the next one starts.
 */
const sequentialTimers = `let previousTimer;
function setTimeout(callback, ms) {
  const due = new Promise((resolve) => globalThis.setTimeout(resolve, ms));
  previousTimer = Promise.all([previousTimer, due]).then(async () => {
    for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate);
    callback();
  });
}
`;

const released = releases.flatMap(({ commit, folder }) =>
  documentedSnippets(folder)
    .filter((snippet) => ['run', 'run on etcd'].includes(intentOf(snippet)))
    .map((snippet) => ({ ...snippet, file: `${commit} ${snippet.file}` })),
);

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});
afterAll(() => cluster.dispose());

const distinct = new Map(released.map((snippet) => [identityOf(snippet), snippet]));
// Skip snippets that the current manual still contains, because its tests run them.
for (const snippet of documentedSnippets()) distinct.delete(identityOf(snippet));

it.each([...distinct.values()].map((snippet) => [`${snippet.file}:${snippet.line}`, snippet] as const))(
  '%s runs on the current package, and prints what its manual shows',
  (_, snippet) =>
    runSnippet(withSequentialTimers(withoutMessages(snippet)), new URL(cluster.endpoints[0]!).host),
);

it.each(messages)('a released manual shows the message %s', (message) => {
  expect(released.some(({ output }) => output?.includes(message))).toBe(true);
});

/** Programs that differ only in comments or layout have the same identity. */
function identityOf(snippet: Snippet): string {
  const { language, code, output } = snippet;
  const intent = intentOf(snippet);
  const isScript = language === 'js' && intent.startsWith('run');
  return JSON.stringify([
    intent,
    isScript ? transformSync(code, { minifyWhitespace: true }).code : code,
    output,
  ]);
}

function withSequentialTimers(snippet: Snippet): Snippet {
  return /^setTimeout\(/m.test(snippet.code)
    ? { ...snippet, code: sequentialTimers + snippet.code }
    : snippet;
}

function withoutMessages(snippet: Snippet): Snippet {
  if (snippet.output === undefined) return snippet;
  const output = messages.reduce((text, [message, kept]) => text.replace(message, kept), snippet.output);
  return { ...snippet, output };
}
