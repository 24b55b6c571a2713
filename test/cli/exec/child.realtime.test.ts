import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Context } from '../../../src/cli/command.js';
import { failureOf } from '../../../src/cli/failure.js';
import { runHolding } from '../../../src/cli/exec/hold.js';
import { World } from '../../../src/testing/index.js';

const ttlMs = 5_000;
const context = {
  signals: { interruption: () => new AbortController().signal, forwardTo() {}, exitOnNextSignal() {} },
} as unknown as Context;

/**
 * Runs a real command under a lock, then partitions the holder until the lock expires. Timers are fake from
 * then on.
 *
 * @param onTerm the shell code that the command runs on SIGTERM
 * @returns the exit status of conclave and the signals that it sent
 */
async function expireUnder(onTerm: string): Promise<{ status: Promise<number>; sent: () => unknown[] }> {
  const folder = mkdtempSync(join(tmpdir(), 'conclave-'));
  const world = await World.open();
  onTestFinished(async () => {
    vi.useRealTimers();
    vi.restoreAllMocks();
    rmSync(folder, { recursive: true });
    await world[Symbol.asyncDispose]();
  });
  const client = await world.client({ sessionTtlMs: ttlMs });
  const ready = join(folder, 'ready');
  const child = ['sh', '-c', `trap "${onTerm}" TERM; : >"$0"; while :; do sleep 0.05; done 2>&-`, ready];
  const status = runHolding(
    { name: 'a', noun: 'lock', acquire: (wait) => client.mutex('a').acquire(wait), holders: async () => [] },
    { options: { ttl: ttlMs, timeout: undefined, try: false }, child },
    { ...context, conclave: client },
  ).catch((error: unknown) => failureOf(error).status);
  while (!existsSync(ready)) await delay(5);

  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const kill = vi.spyOn(process, 'kill');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  world.partition(client);
  await world.advance(ttlMs);
  return { status, sent: () => kill.mock.calls.map(([, signal]) => signal).filter((signal) => signal !== 0) };
}

it('--try names no holder if the lock was released in the meantime', async () => {
  await using world = await World.open();
  const [client, other] = [await world.client(), await world.client()];
  const hold = await other.mutex('a').acquire();
  const mutex = client.mutex('a');
  const holders = () => hold.release().then(() => []);

  const running = runHolding(
    { name: 'a', noun: 'lock', acquire: (wait) => mutex.acquire(wait), holders },
    { options: { ttl: ttlMs, timeout: undefined, try: true }, child: [] },
    { ...context, conclave: client },
  );

  await expect(running).rejects.toMatchObject({
    status: 75,
    message: '"a" was not free, but has no holder now. Run the command again',
  });
});

it('kills the command before it releases the lock, if an error interrupts its supervision', async () => {
  await using world = await World.open();
  const client = await world.client();
  using kill = vi.spyOn(process, 'kill');
  const forwardTo = (): never => {
    throw new Error('boom');
  };

  const running = runHolding(
    { name: 'a', noun: 'lock', acquire: (wait) => client.mutex('a').acquire(wait), holders: async () => [] },
    { options: { ttl: ttlMs, timeout: undefined, try: false }, child: ['sleep', '10'] },
    {
      ...context,
      signals: Object.assign({}, context.signals, { forwardTo }),
      conclave: client,
    },
  );

  await expect(running).rejects.toThrow('boom');
  expect(kill).toHaveBeenCalledExactlyOnceWith(expect.any(Number), 'SIGKILL');
});

it('a command whose lock has expired gets SIGTERM, then SIGKILL a fifth of the TTL later', async () => {
  const { status, sent } = await expireUnder('');
  vi.advanceTimersByTime(ttlMs / 5 - 1);
  expect(sent()).toEqual(['SIGTERM']);
  vi.advanceTimersByTime(1);
  expect(sent()).toEqual(['SIGTERM', 'SIGKILL']);
  expect(await status).toBe(76);
});

// guarantees.md: network-partition
it('a command that exits on SIGTERM is not killed, and conclave exits with 76 instead of its status', async () => {
  const { status, sent } = await expireUnder('exit 0');
  expect(await status).toBe(76);
  vi.advanceTimersByTime(ttlMs);
  expect(sent()).toEqual(['SIGTERM']);
});
