import { EventEmitter } from 'node:events';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { queueJobs } from '../../../../src/cli/commands/queue/jobs.js';
import type { Interrupted } from '../../../../src/cli/signals.js';
import { connect } from '../../../../src/index.js';
import { devServer } from '../../../../src/testing/index.js';
import { mentioning } from '../../../support/mentioning.js';
import { usageErrorOf, usageMessageOf } from '../../usage-error.js';

let server: Awaited<ReturnType<typeof devServer>>;

beforeAll(async () => {
  server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  const queue = client.queue('q');
  await queue.enqueue({ type: 'bill', to: 'Zoë' }, { id: 'failed' });
  await (await queue.receive()).fail('no');
  await queue.enqueueAll(
    Array.from({ length: 10 }, (_, i) => ({ id: `${i}`, value: { type: 'mail', to: `Zoë ${i}` } })),
  );
});
afterAll(() => server.close());

/** Runs the command in this process. With `interrupts`, its first output triggers a Ctrl-C. */
async function jobs(args: readonly string[], { interrupts = false } = {}) {
  const signals = new EventEmitter();
  vi.spyOn(process, 'on').mockImplementation(signals.on.bind(signals) as never);
  const write = vi.fn(() => interrupts && signals.emit('SIGINT'));
  vi.spyOn(process, 'stdout', 'get').mockReturnValue({ write } as never);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const status = await queueJobs
    .run(['q', ...args, '--endpoints', server.address])
    .catch((error: unknown) => (error as Interrupted).status);
  const lines = write.mock.calls.map((call) => call.join('').trim().replace(/ +/g, ' '));
  const result = { status, lines, stderr: stderr.mock.calls.join('') };
  vi.restoreAllMocks();
  return result;
}

it('searches dead letters too, unless --state selects other jobs', async () => {
  const filter = ['--type', 'bill', '--search', 'ZOË'];
  const { lines, stderr } = await jobs(filter);
  expect(lines).toEqual(['ID STATE TYPE VALUE ERROR', 'failed dead bill {"type":"bill","to":"Zoë"} no']);
  expect(stderr).toMatch(mentioning('11 jobs', 'found 1', 'complete'));
  expect(await jobs([...filter, '--state', 'ready'])).toMatchObject({ status: 0, lines: [] });
});

it('reports how far an interrupted search got, and continues there', async () => {
  const args = ['--type', 'mail', '--json'];
  const first = await jobs(args, { interrupts: true });
  expect(first.status).toBe(130);
  expect(first.stderr).toContain('searched 4 jobs');
  const rest = await jobs([...args, '--after', /--after (\S+)/.exec(first.stderr)![1]!]);
  expect([...first.lines, ...rest.lines]).toEqual((await jobs(['--json'])).lines);
});

it('explains a cursor of another search', async () => {
  const args = ['q', '--type', 'mail', '--after', 'typo', '--endpoints', server.address];
  expect(await usageMessageOf(() => queueJobs.run(args))).toContain('same queue, state and group');
});

it('shows the part of a long value that matches', async () => {
  await using client = await connect({ endpoints: [server.address] });
  await client.queue('q').enqueue({ body: 'x'.repeat(99), to: 'Ada' }, { id: 'long' });
  const { lines } = await jobs(['--search', 'ada']);
  await client.queue('q').cancel('long');
  expect(lines[1]).toMatch(/^long ready …x+","to":"Ada"}$/);
});

it.each([
  ['ready', 'FAILED SINCE VALUE'],
  ['dead', 'REASON ATTEMPTS SINCE ERROR'],
])('adds the type to the list of %s jobs', async (state, columns) => {
  expect((await jobs(['--state', state])).lines[0]).toBe(`ID TYPE ${columns}`);
});

it.each([
  [['--search', ''], '--search is empty'],
  [['--type', ''], '--type is empty'],
  [['--after', 'a'], '--type or --search'],
  [['--search', 'a', '--state', 'completed'], 'not retained'],
])('rejects %j', async (args, message) => {
  expect(await usageErrorOf(queueJobs, ['q', ...args])).toContain(message);
});
