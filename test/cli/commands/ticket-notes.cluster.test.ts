import { expect, it } from 'vitest';
import { commandLine } from '../fixture.js';

const cli = commandLine();

it('shows a multi-lock as waiting until it has all names, and then reports what a force-release frees', async () => {
  const blocker = await cli.other.mutex('stock').acquire();
  const acquiring = cli.other.multiLock(['cart', 'stock']).acquire();
  await expect.poll(() => cli.keys('conclave/lock/cart/')).toHaveLength(1);

  const commands = [['ls'], ['inspect', 'cart'], ['release', 'cart']];
  const results = await Promise.all(commands.map((args) => cli.run(...args)));
  for (const { stderr } of results) expect(stderr).toMatch(/"cart" .* other .* waits for "stock"/);
  const [listed, inspected, released] = results.map(({ stdout }) => stdout);
  expect(listed).toMatch(/^mutex +cart +1$/m);
  expect(inspected).toMatch(/^1 +other/m);
  expect(released).toBe('free\n');

  await blocker.release();
  const hold = await acquiring;
  const stale = await cli.run('release', 'stock', '--token', String(blocker.fencingToken));
  expect(stale.stdout).toBe('unchanged\n');
  expect(stale.stderr).toContain('nothing was changed');
  expect(hold.releaseRequested.aborted).toBe(false);
  expect((await cli.run('release', 'cart', '--force')).stderr).toContain('also gives up "stock"');
});

it('does not report a lock as free if its holder ignores a running lock delay', async () => {
  const delayed = cli.other.mutex(cli.name, { lockDelayMs: 300_000 });
  const previous = await delayed.acquire();
  await cli.other.forceRelease('mutex', cli.name);
  await expect.poll(() => previous.signal.aborted).toBe(true);
  await delayed.tryAcquire(); // starts the delay
  await expect.poll(async () => (await delayed.inspect()).lockDelay?.isRunning).toBe(true);
  const hold = await cli.other.mutex(cli.name).acquire();

  const result = await cli.run('release', cli.name, '--deadline', '100ms');

  expect(result).toMatchObject({ status: 75, stdout: expect.not.stringContaining('free') as string });
  await expect.poll(() => hold.releaseRequested.aborted).toBe(true);
});
