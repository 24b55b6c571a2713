import { expect, it, vi } from 'vitest';
import { HoldLostError } from '../../../../src/index.js';
import { Primitives } from '../../../../src/client/primitives.js';
import { Grace } from '../../../../src/queue/worker/processes/grace.js';
import { inherited, inheritedText } from '../../../../src/queue/worker/processes/node-options.js';
import { packError, unpackError } from '../../../../src/queue/worker/processes/packed-error.js';
import { ProgressReporter } from '../../../../src/queue/worker/processes/child/progress-reporter.js';
import { abortTimeoutMs } from '../../../../src/core/session/stop-sequence.js';
import { World } from '../../../../src/testing/index.js';

it.each([
  ['--import tsx -e code --input-type module -r a', '--import tsx -r a'],
  ['--inspect-brk=9229 --inspect-port 1 --inspect --expose-gc', '--expose-gc'],
  ['--watch-path src --test -p -e 1 --env-file=.env', '--env-file=.env'],
  ['--hot --smol', '--smol'],
  ['-r /a/hook.js --import /a/b.mjs --no-warnings', '-r /a/hook.js --import /a/b.mjs --no-warnings'],
])('from the options %s, a child inherits %s', (parent, child) => {
  expect(inherited(parent.split(' '))).toEqual(child.split(' '));
  expect(inheritedText(`${parent} -r "a -e b"`)).toBe(`${child} -r "a -e b"`);
});

it.each([
  ['/lib/ts-node/dist/bin.js -T -r paths', ''],
  ['--enable-source-maps /lib/babel-node.js --extensions .ts', '--enable-source-maps'],
  ['-r /a/hook.js /lib/ts-node/dist/bin.js', '-r /a/hook.js'],
])('a child does not inherit the launcher in %s, or its options', (parent, child) => {
  expect(inherited(parent.split(' ')).join(' ')).toBe(child);
});

it('after a drain, a handler is killed in time for its job to be returned', async () => {
  await using world = await World.open();
  const context = Primitives.contextOf(await world.client());
  const kill = vi.fn();
  new Grace(context, {}).enforce(context.stopping, kill);

  context.startDrain();
  await world.advance(60_000);
  await world.run(context.close());
  await world.advance(1_000);
  expect(kill).not.toHaveBeenCalled();
  await world.advance(abortTimeoutMs - 2_000);
  expect(kill).toHaveBeenCalledOnce();
});

it('a synchronous loop that never sees a response keeps reporting progress ten times per second', async () => {
  let now = 0;
  const sent: number[] = [];
  const reporter = new ProgressReporter<number>({ now: () => now }, async (value) => void sent.push(value));
  const reports = new Set<Promise<void>>();
  for (; now <= 400; now++) reports.add(reporter.report(now));
  expect(sent.slice(98)).toEqual([98, 99, 199, 299, 399]);
  await Promise.all(reports);
  expect(sent.slice(102)).toEqual([399, 400]);
  expect(reports.size).toBe(sent.length);
});

it('an error crosses the process boundary with its properties, even if they include cycles and functions', () => {
  const lost = new HoldLostError('lost', { key: 'k', fencingToken: 1n });
  const error = Object.assign(new AggregateError([lost], 'all'), { retry: () => {} });
  error.cause = error;
  const copy = unpackError(structuredClone(packError(error))) as AggregateError;
  expect(copy).toBeInstanceOf(AggregateError);
  expect(copy).toMatchObject({ stack: error.stack, cause: '[Circular]' });
  expect(copy.errors).toStrictEqual([lost]);
});

it.each([600, 800, 1_500, 5_000])(
  'an error crosses the process boundary with a chain of %i causes',
  (length) => {
    let error = new Error('root');
    for (let link = 1; link <= length; link++) error = new TypeError(String(link), { cause: error });
    const copy = unpackError(structuredClone(packError(error))) as Error;
    expect([copy, copy.cause].map(String)).toEqual([`TypeError: ${length}`, `TypeError: ${length - 1}`]);
  },
);

it('an error that many paths lead to is packed and unpacked once', () => {
  const get = vi.fn(() => 'E_ROOT');
  let error = Object.defineProperty(new Error('root'), 'code', { get });
  for (let link = 0; link < 10; link++) error = new AggregateError([error], 'retry', { cause: error });
  const copy = unpackError(structuredClone(packError(error))) as AggregateError;
  expect(get).toHaveBeenCalledOnce();
  expect(copy.cause === copy.errors[0]).toBe(true);
});
