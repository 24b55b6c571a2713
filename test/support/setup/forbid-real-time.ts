/**
 * Fails a unit test that starts a real timer, polls in real time, opens a socket, or starts a process or a thread: its
 * result would depend on the load of the machine.
 */
import { ChildProcess } from 'node:child_process';
import { syncBuiltinESMExports } from 'node:module';
import { Server, Socket } from 'node:net';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import threads from 'node:worker_threads';
import { afterAll, afterEach, expect, vi } from 'vitest';

const violations: Error[] = [];
const restorers: (() => void)[] = [];

// On first use, the fake timers call the real setTimeout to see what it returns.
vi.useFakeTimers().useRealTimers();

for (const owner of [globalThis, timers, timerPromises])
  for (const name of ['setTimeout', 'setInterval']) forbid(owner, name, `a real ${name}`);
forbid(AbortSignal, 'timeout', 'AbortSignal.timeout');
for (const name of ['waitFor', 'waitUntil']) forbid(vi, name, `vi.${name}`);
forbid(expect, 'poll', 'expect.poll');
forbid(Socket.prototype, 'connect', 'a socket');
forbid(Server.prototype, 'listen', 'a socket');
forbid(ChildProcess.prototype, 'spawn', 'a child process', isCompiler);
forbid(threads, 'Worker', 'a worker thread');
syncBuiltinESMExports();

afterEach(reportViolation);
afterAll(() => {
  // Files share a process, and this module runs again for each of them.
  for (const restore of restorers) restore();
  syncBuiltinESMExports();
  reportViolation();
});

/** TypeScript's synchronous API blocks until its process responds, so the load of the machine changes no result. */
function isCompiler([options]: readonly unknown[]): boolean {
  const { args } = options as { args: readonly string[] };
  return args.includes('--api') && !args.includes('--async');
}

/** Records each call and then lets it proceed, because the code under test could swallow an exception. */
function forbid(
  owner: object,
  name: string,
  description: string,
  isAllowed?: (args: readonly unknown[]) => boolean,
): void {
  const original = Reflect.get(owner, name) as new (...args: unknown[]) => object;
  const record = (args: readonly unknown[]): void => {
    if (isAllowed?.(args)) return;
    const advice = 'Use a World or useVirtualClock(), or move the test to a *.realtime.test.ts file';
    violations.push(new Error(`a unit test uses ${description}. ${advice}`));
  };
  const guarded = new Proxy(original, {
    apply: (target, self, args): unknown => (record(args), Reflect.apply(target, self, args)),
    construct: (target, args, newTarget) => (
      record(args),
      Reflect.construct(target, args, newTarget) as object
    ),
  });
  Reflect.set(owner, name, guarded);
  restorers.push(() => Reflect.set(owner, name, original));
}

function reportViolation(): void {
  const [first] = violations.splice(0);
  if (first) throw first;
}
