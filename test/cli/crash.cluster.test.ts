import { expect, it, onTestFinished, vi } from 'vitest';
import { ConclaveProgram, until } from './conclave-program.js';
import { commandLine } from './fixture.js';
import { onSigurg } from './preload.js';
import { isRunning } from './running.js';
import { Terminal } from './terminal.js';

const cli = commandLine();

/** It survives the hangup of its terminal. */
const script = 'trap "" HUP TERM; echo pids $PPID $$ ready; exec sleep 60';
const crashes = [
  ['an uncaught exception', 'throw new Error("boom")'],
  ['an unhandled rejection', 'Promise.reject(new Error("boom"))'],
];
/** Simulates an image without a shell, where no guard process kills the command. */
const withoutGuard = `const children = process.getBuiltinModule('child_process');
  const { spawn } = children;
  children.spawn = (file, ...rest) => spawn(file === '/bin/sh' ? '/missing' : file, ...rest);
  process.getBuiltinModule('module').syncBuiltinESMExports()`;

function pidsIn(output: string): { readonly conclave: number; readonly command: number } {
  const [conclave, command] = /pids (\d+) (\d+)/.exec(output)!.slice(1).map(Number) as [number, number];
  onTestFinished(() => {
    if (isRunning(command)) process.kill(command, 'SIGKILL');
  });
  return { conclave, command };
}

async function onTerminal(command: string, env: Readonly<Record<string, string>> = {}): Promise<Terminal> {
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const terminal = new Terminal(`${command} --ttl 60s -- sh -c '${script}'`, cli.cluster.endpoints);
  vi.unstubAllEnvs();
  await terminal.shows(' ready');
  return terminal;
}

it.each(crashes)('%s kills the command, and leaves the lock to expire', async (_, code) => {
  await using terminal = await onTerminal(`lock ${cli.name}`, onSigurg(code, withoutGuard));
  const { conclave, command } = pidsIn(terminal.shown);
  process.kill(conclave, 'SIGURG');
  await until(() => !isRunning(command), 'the command is killed', 10_000);
  expect(await terminal.ended).toBe(70);
  expect(terminal.shown).toMatch(/conclave: unexpected error: Error: boom\s+at /);
  expect(await cli.keys(`conclave/lock/${cli.name}/`)).toHaveLength(1);
});

it('a crash of queue work kills all commands, and fails none of their jobs', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueueAll([1, 2].map((value) => ({ value, attempts: 1 })));
  // The long message keeps conclave alive while it waits for stderr.
  const env = onSigurg('throw new Error("x".repeat(900_000))', withoutGuard);
  const options = ['--concurrency', '2', '--ttl', '60s', '--endpoints', cli.cluster.endpoints.join()];
  await using worker = new ConclaveProgram(
    ['queue', 'work', cli.name, ...options, '--', 'sh', '-c', script],
    env,
  );
  await until(() => worker.stdout.split('ready').length === 3, 'both commands run');
  const commands = worker.stdout
    .trim()
    .split('\n')
    .map((line) => pidsIn(line).command);
  worker.child.stderr!.pause();
  worker.child.kill('SIGURG');
  await until(() => worker.child.exitCode !== null, 'conclave exits');
  await until(() => !commands.some(isRunning), 'the commands are killed', 10_000);
  expect(worker.child.exitCode).toBe(70);
  expect(await queue.inspect()).toMatchObject({ dead: 0, running: [{}, {}] });
});

it('queue work starts no command after a crash', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueue('before');
  const env = onSigurg('throw new Error("x".repeat(900_000))');
  const options = ['--concurrency', '2', '--ttl', '60s', '--endpoints', cli.cluster.endpoints.join()];
  await using worker = new ConclaveProgram(
    ['queue', 'work', cli.name, ...options, '--', 'sh', '-c', script],
    env,
  );
  await worker.printed('ready');
  const { command } = pidsIn(worker.stdout);
  worker.child.stderr!.pause();
  worker.child.kill('SIGURG');
  await until(() => !isRunning(command), 'the command is killed', 10_000);

  await queue.enqueue('after');

  await until(() => worker.child.exitCode !== null, 'conclave exits');
  expect(worker.stdout.match(/ready/g)).toHaveLength(1);
});

it('the third signal to queue work kills its command', async () => {
  await cli.other.queue(cli.name).enqueue('x');
  await using terminal = await onTerminal(`queue work ${cli.name}`, onSigurg('', withoutGuard));
  const { conclave, command } = pidsIn(terminal.shown);
  for (const signal of ['SIGTERM', 'SIGHUP', 'SIGUSR2']) process.kill(conclave, signal); // equal ones could merge
  await until(() => !isRunning(command), 'the command is killed', 10_000);
  expect(await terminal.ended).toBeGreaterThan(128);
});

it.each(['SIGKILL', 'SIGALRM'])(
  'the command on a terminal is killed when %s kills conclave',
  async (signal) => {
    await using terminal = await onTerminal(`lock ${cli.name}`, onSigurg('console.error("started")'));
    const { conclave, command } = pidsIn(terminal.shown);
    process.kill(conclave, 'SIGURG');
    await terminal.shows('started'); // proves that conclave has finished starting the command
    process.kill(conclave, signal);
    await until(() => !isRunning(command), 'the command is killed', 10_000);
  },
);
