import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { importViolations } from './architecture/imports.js';
import { parse, type Source } from './architecture/source.js';
import { syntaxViolations } from './architecture/syntax.js';

const src = new URL('../../src/', import.meta.url).pathname;

function readSources(): Source[] {
  return readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => ({ path: path.replaceAll('\\', '/'), text: readFileSync(join(src, path), 'utf8') }));
}

/** Creates in-memory source files from a map of path to text. */
function files(texts: Readonly<Record<string, string>>): Source[] {
  return Object.entries(texts).map(([path, text]) => ({ path, text }));
}

function complaints(text: string, path = 'lock/mutex.ts'): string[] {
  return syntaxViolations({ path, text });
}

describe('src', () => {
  const sources = readSources();
  sources.forEach(parse); // parse outside the test timeout: it takes a second, and much longer on a busy machine

  it('contains source files', () => expect(sources.length).toBeGreaterThan(0));
  it('imports only from lower layers, without cycles', () => expect(importViolations(sources)).toEqual([]));
  it('follows the syntax rules', () => expect(sources.flatMap(syntaxViolations)).toEqual([]));
});

describe('the check rejects an import', () => {
  it.each([
    ['up', 'store/client.ts', "import { Session } from '../session/session.js';"],
    ['up, for a type', 'base/keys.ts', "import type { Store } from '../store/store.js';"],
    ['up, inside a type', 'base/keys.ts', "export type S = import('../store/store.js').Store;"],
    ['up, re-exported', 'session/hold.ts', "export { Mutex } from '../lock/mutex.js';"],
    ['up, late', 'session/hold.ts', "export const load = () => import('../lock/mutex.js');"],
    ['to a sibling', 'election/election.ts', "import { Mutex } from '../lock/mutex.js';"],
    ['from one engine to the other', 'memory/engine.ts', "import { dial } from '../etcd/dial.js';"],
    ['from the command line past index.ts', 'cli/lock.ts', "import { Mutex } from '../lock/mutex.js';"],
    ['from the command line to an unlisted file', 'cli/lock.ts', "import { key } from '../base/keys.js';"],
    ['from the library to its testing', 'connect.ts', "import { World } from './testing/world.js';"],
    ['of a layer nobody declared', 'shared/bag.ts', "import { key } from '../base/keys.js';"],
    ['of etcd3 outside etcd/', 'store/client.ts', "import { Etcd3 } from 'etcd3';"],
    ['of gRPC outside etcd/', 'connect.ts', "import type { Client } from '@grpc/grpc-js';"],
    ['of a package in base/', 'base/retry.ts', "import retry from 'p-retry';"],
    ['of the package by its own name', 'lock/mutex.ts', "import { connect } from 'conclave';"],
    ['that loads thread/ at once', 'connect.ts', "import { Launcher } from './thread/launcher.js';"],
    [
      'that loads thread/ for one inline type',
      'connect.ts',
      "import { type Launcher } from './thread/launcher.js';",
    ],
  ])('%s', (_, path, text) => {
    expect(importViolations(files({ [path]: text }))).toHaveLength(1);
  });

  it('that lazily loads a module with imports of its own', () => {
    const lazy = files({
      'connect.ts': "export const load = () => import('./thread/launcher.js');",
      'thread/launcher.ts': "import { report } from '../base/diagnostics.js';",
    });
    expect(importViolations(lazy)).toHaveLength(1);
  });

  it('that closes a cycle, and reports the cycle once', () => {
    const cyclic = files({
      'store/client.ts': "import { Watch } from './watch.js';",
      'store/watch.ts': "import type { Range } from './range.js';",
      'store/range.ts': "import type { Client } from './client.js';",
    });
    expect(importViolations(cyclic)).toEqual([
      'cycle: store/client.ts -> store/watch.ts -> store/range.ts -> store/client.ts',
    ]);
  });
});

it('accepts the imports that the architecture allows', () => {
  const good = files({
    'base/runtime.ts': "import { randomBytes } from 'node:crypto';",
    'store/client.ts': "import { sleep } from '../base/runtime.js'; import retry from 'p-retry';",
    'etcd/dial.ts': "import { ConnectionPool } from 'etcd3/lib/connection-pool.js';",
    'lock/mutex.ts': "import { Hold } from '../session/hold.js';",
    'connect.ts': "export const load = () => import('./thread/launcher.js');",
    'thread/launcher.ts': "import type { report } from '../base/diagnostics.js';",
    'index.ts': "export { connect } from './connect.js'; export type { Dial } from './etcd/dial.js';",
    'testing/world.ts': "import { Engine } from '../memory/engine.js';",
  });
  expect(importViolations(good)).toEqual([]);
});

describe('the syntax check rejects', () => {
  it.each([
    ['setTimeout(f, 1);', 'setTimeout'],
    ['globalThis.setInterval(f, 1);', 'globalThis.setInterval'],
    ["globalThis['Date'].now();", 'globalThis.Date'],
    ['setImmediate(f);', 'setImmediate'],
    ['queueMicrotask(f);', 'queueMicrotask'],
    ['export const now = Date.now();', 'Date'],
    ['export const now = { Date };', 'Date'],
    ['export const now = new Date();', 'Date'],
    ['export class Clock extends Date {}', 'Date'],
    ['performance.now();', 'performance'],
    ['process.hrtime.bigint();', 'process.hrtime'],
    ['process.nextTick(f);', 'process.nextTick'],
    ['Math.random();', 'Math.random'],
    ['const { random: chance } = Math;', 'Math.random'],
    ['crypto.randomUUID();', 'crypto'],
    ["import { randomUUID } from 'node:crypto';", 'node:crypto'],
    ["import { createHash, randomUUID } from 'node:crypto';", 'node:crypto'],
    ["import { setTimeout as sleep } from 'timers/promises';", 'timers/promises'],
    ["const { performance: p } = await import('node:perf_hooks');", 'node:perf_hooks'],
    ['AbortSignal.timeout(1);', 'AbortSignal.timeout'],
    ['new WeakRef(o);', 'WeakRef'],
    ['new FinalizationRegistry(f);', 'FinalizationRegistry'],
    ["signal.addEventListener('abort', f);", 'whenAborted'],
    ['await f();', 'awaits'],
    ['for await (const x of xs) f(x);', 'awaits'],
    ['await using x = f();', 'awaits'],
    ['export const x = [await f()];', 'awaits'],
    ['export function f(x: any): void {}', 'any'],
    ['export const x = y as any;', 'any'],
    ['f(x!);', '!'],
    ['class A { x!: number; }', '!'],
    ['enum E { A }', 'enum'],
    ['export default 1;', 'default'],
    ['export default class A {}', 'default'],
    ['export { a as default };', 'default'],
    ["export * from './hold.js';", '*'],
    ["export * as hold from './hold.js';", '*'],
  ])('%s', (text, named) => {
    expect(complaints(text).join('\n')).toContain(named);
  });

  it.each(['utils.ts', 'types.ts', 'helpers.ts', 'util.ts'])('a file called %s', (name) => {
    expect(complaints('', `session/${name}`)).toHaveLength(1);
  });
});

describe('the syntax check accepts', () => {
  it.each([
    'export interface Clock { performance: number; Date(): void }',
    'export interface Ticket { since: Date }',
    'export const clock = { setTimeout: 1, Date() {} };',
    'clock.setTimeout(1); clock.performance;',
    'export async function f(): Promise<void> { await g(); for await (const x of xs) g(x); await using y = g(); }',
    'export const f = async (): Promise<void> => { await g(); };',
    'class A { async f(): Promise<void> { await g(); } }',
    'switch (x) { default: f(!y); }',
    'export const text = "setTimeout and any";',
    "export { a } from './a.js';",
  ])('%s', (text) => {
    expect(complaints(text)).toEqual([]);
  });

  it.each(['base/runtime.ts', 'testing/world.ts', 'cli/lock.ts'])(
    'direct use of timers and the clock in %s',
    (path) => {
      expect(complaints('setTimeout(f, Date.now());', path)).toEqual([]);
    },
  );
});
