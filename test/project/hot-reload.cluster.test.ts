// Runs the snippets of docs/guide/tooling.md.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Cluster } from '../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../support/rig/packages.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { documentedSnippet } from '../operations/document.js';
import { programFolder, run } from './program.js';

const folders: string[] = [];
let cluster: Cluster;
let nodemon: string;
let tsx: string;
let signalExits: string[];

beforeAll(async () => {
  [cluster, nodemon, tsx] = await Promise.all([Cluster.start(), fromNpm('nodemon@3.1'), fromNpm('tsx@4.23')]);
  signalExits = await Promise.all([fromNpm('signal-exit@3'), fromNpm('signal-exit@4')]);
}, installTimeoutMs);
afterAll(async () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
  await cluster.dispose();
});

function newFolder(): string {
  const folder = programFolder();
  folders.push(folder);
  return folder;
}

/** Returns a snippet whose lease outlasts the test, so that only a release lets the next leader start. */
function snippet(comment: string, namespace: string): string {
  const options = JSON.stringify({ endpoints: cluster.endpoints, namespace, sessionTtlMs: 600_000 });
  return documentedSnippet(comment).code.replace("'http://127.0.0.1:2379'", options);
}

/** Returns code that adds an exit handler with each major version of `signal-exit`. */
function withSignalExit(): string {
  const [v3, v4] = signalExits.map((folder) => JSON.stringify(join(folder, 'node_modules/signal-exit')));
  return `const load = process.getBuiltinModule('node:module').createRequire(import.meta.url);
    load(${v3})(() => console.log('cleaned up'));
    load(${v4} + '/dist/cjs').onExit(() => console.log('cleaned up'));\n`;
}

const nodemonArgs = (): string[] => [
  join(nodemon, 'node_modules/nodemon/bin/nodemon.js'),
  '--no-update-notifier',
];

it.concurrent.each<[string, () => readonly string[], (() => string)?]>([
  ['nodemon', nodemonArgs],
  ['nodemon with signal-exit', nodemonArgs, withSignalExit],
  ['tsx watch', () => [join(tsx, 'node_modules/tsx/dist/cli.mjs'), 'watch']],
  ['node --watch', () => ['--watch']],
])(
  'under %s, the edited program leads without waiting for a lease to expire',
  async (tool, argsOf, prelude) => {
    const cwd = newFolder();
    const code = (prelude?.() ?? '') + snippet('restarted process', tool.replaceAll(/\W+/g, '-'));
    const save = (text: string): void =>
      writeFileSync(join(cwd, 'main.mjs'), code.replace("'leading'", `'${text}'`));
    save('old code leads');
    const child = spawn(process.execPath, [...argsOf(), 'main.mjs'], { cwd, detached: true });
    const closed = once(child, 'close');
    let printed = '';
    for (const pipe of [child.stdout, child.stderr])
      pipe.setEncoding('utf8').on('data', (text: string) => (printed += text));
    try {
      await vi.waitFor(() => expect(printed).toContain('old code leads'), pollOptions);
      const before = printed;

      // A tool can miss an edit that it receives before its watcher is ready.
      await vi.waitFor(
        () => {
          if (printed === before) save('new code leads');
          expect(printed).toContain('new code leads');
        },
        { ...pollOptions, interval: 1_500 },
      );

      expect(printed).not.toMatch(/Error|crashed|Failed/);
    } finally {
      process.kill(-child.pid!, 'SIGKILL');
      await closed;
    }
  },
);

it.concurrent.for([
  ['shutdownOnSignals', "const conclave = await connect('memory:'); conclave.shutdownOnSignals();"],
  [
    'the NestJS module',
    `const { NestFactory } = await import('@nestjs/core');
    const { ConclaveModule } = await import('conclave/nestjs');
    const root = { module: class {}, imports: [ConclaveModule.forRoot('memory:')] };
    const conclave = (await NestFactory.createApplicationContext(root, { logger: false })).get(Conclave);`,
  ],
])(
  '%s drains beside signal-exit, whose handlers run before the exit by the signal',
  async ([, start], { expect }) => {
    const cwd = newFolder();
    writeFileSync(
      join(cwd, 'main.mjs'),
      `import { once } from 'node:events';
    import { setTimeout as pause } from 'node:timers/promises';
    import { Conclave, connect } from 'conclave';
    ${withSignalExit()} ${start}
    setInterval(() => {}, 1_000);
    await conclave.mutex('m').run(async ({ stopping }) => {
      process.kill(process.pid, 'SIGTERM');
      await once(stopping, 'abort');
      await pause(50);
      console.log('drained');
      stopping.throwIfAborted();
    });`,
    );
    const child = spawn(process.execPath, ['main.mjs'], { cwd });

    const [printed, ended] = await Promise.all([textOf(child.stdout), once(child, 'close')]);

    expect([printed, ended]).toEqual(['drained\ncleaned up\ncleaned up\n', [null, 'SIGTERM']]);
  },
);

it('modules that are evaluated again share one client, and only the new code works and leads', async () => {
  const cwd = newFolder();
  const workers = documentedSnippet('reloaded workers').code;
  const edited = workers
    .replace('Hello', 'Hi')
    .replace("'leading'", "'new code leads'")
    .replace('./conclave.js', './conclave.js?2');
  writeFileSync(join(cwd, 'conclave.js'), snippet('shared client', 'reloaded'));
  writeFileSync(join(cwd, 'workers.js'), workers);
  writeFileSync(join(cwd, 'edited.js'), edited);
  writeFileSync(
    join(cwd, 'main.js'),
    `import { setTimeout as pause } from 'node:timers/promises';
    const conclave = await (await import('./conclave.js')).getConclave();
    const [queue, election] = [conclave.queue('greetings'), conclave.election('scheduler')];
    const greet = async () => (await queue.waitFor((await queue.enqueue('Ada')).id)).result;
    const lines = [];
    const log = console.log;
    console.log = console.error = (line) => lines.push(String(line));

    await import('./workers.js');
    const before = await greet();
    while (!lines.includes('leading')) await pause(10);
    await import('./edited.js');
    while (!lines.includes('new code leads')) await pause(10);
    const after = [await greet(), await greet(), await greet()];
    const isShared = conclave === (await (await import('./conclave.js?2')).getConclave());
    const candidates = (await election.candidates()).length;
    await conclave.shutdown();
    log(JSON.stringify({ before, after, isShared, candidates, lines }));`,
  );

  expect(JSON.parse(await run(process.execPath, ['main.js'], { cwd }))).toEqual({
    before: 'Hello, Ada',
    after: ['Hi, Ada', 'Hi, Ada', 'Hi, Ada'],
    isShared: true,
    candidates: 1,
    lines: ['leading', 'new code leads'],
  });
});

it('workers next to a server that the application cannot reach let its running request finish on SIGTERM', async () => {
  const cwd = newFolder();
  writeFileSync(join(cwd, 'conclave.js'), snippet('shared client', 'hosted'));
  writeFileSync(join(cwd, 'workers.js'), documentedSnippet('reloaded workers').code);
  writeFileSync(join(cwd, 'start.js'), documentedSnippet('hosted workers').code);
  writeFileSync(
    join(cwd, 'main.js'),
    `import { once } from 'node:events';
    import { createServer } from 'node:http';
    import { setTimeout as pause } from 'node:timers/promises';
    import { getConclave } from './conclave.js';
    import './start.js';

    const server = createServer(async (_, response) => {
      const conclave = await getConclave();
      process.kill(process.pid, 'SIGTERM');
      await once(conclave.stopping, 'abort');
      await pause(300); // no callback is running, so only the request delays the exit
      await conclave.mutex('orders/42').run(() => console.log('locked, listening:', server.listening));
      response.end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    await fetch('http://127.0.0.1:' + server.address().port);`,
  );

  expect(await run(process.execPath, ['main.js'], { cwd })).toContain('locked, listening: false');
});
