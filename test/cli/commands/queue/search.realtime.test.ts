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
async function jobs(args: readonly string[], { interrupts = false, name = 'q' } = {}) {
  const signals = new EventEmitter();
  vi.spyOn(process, 'on').mockImplementation(signals.on.bind(signals) as never);
  const write = vi.fn(() => interrupts && signals.emit('SIGINT'));
  vi.spyOn(process, 'stdout', 'get').mockReturnValue({ write } as never);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const status = await queueJobs
    .run([name, ...args, '--endpoints', server.address])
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

it('searches recent jobs, and says what it could not search', async () => {
  await using client = await connect({ endpoints: [server.address] });
  const name = 'recorded';
  const queue = client.queue(name, { keepRecent: 10 });
  await queue.enqueueAll(['order-1', 'order-2'].map((id) => ({ id, value: 1 })));
  await queue.enqueue('x'.repeat(40_000), { id: 'large' });
  await (await queue.receive()).ack('sent to Ada');
  await (await queue.receive()).fail(`${'y'.repeat(200)} rejected by Ada`);
  await (await queue.receive()).ack();
  await queue.deadLetters.drop('order-2');

  const { lines, stderr } = await jobs(['--search', 'ada'], { name });
  expect(lines).toEqual([
    'ID STATE FINISHED VALUE RESULT ERROR',
    expect.stringMatching(/^order-2 was dead \S+Z 1 …y+ rejected by Ada$/),
    expect.stringMatching(/^order-1 completed \S+Z 1 sent to Ada$/),
  ]);
  expect(stderr).toMatch(mentioning('3 recent jobs', 'found 2', '1 recent job may also match'));
  const completed = await jobs(['--search', 'ORDER', '--state', 'completed', '--json'], { name });
  expect(completed.lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([
    { id: 'order-1', isRecent: true, match: { field: 'id', before: '', text: 'order', after: '-1' } },
  ]);
  expect(completed.stderr).not.toContain('keepRecent');
  expect((await jobs(['--search', 'absent'])).stderr).toMatch(mentioning('no recent jobs', 'keepRecent'));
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
])('rejects %j', async (args, message) => {
  expect(await usageErrorOf(queueJobs, ['q', ...args])).toContain(message);
});
