import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  constants,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { root } from '../../project/program.js';
import { until } from '../conclave-program.js';
import { commandLine } from '../fixture.js';
import { onSigurg } from '../preload.js';
import { Terminal } from '../terminal.js';

const cli = commandLine();
const folder = mkdtempSync(join(tmpdir(), 'conclave-'));
afterAll(() => rmSync(folder, { recursive: true }));

const fileOf = (suffix: string): string => join(folder, `${cli.name}.${suffix}`);
const appears = (suffix: string): Promise<void> => until(() => existsSync(fileOf(suffix)), suffix, 10_000);
const longTtl = ['--ttl', '60s'];
/** A command that creates the file `ready`, and exits with 7 on SIGTERM. */
const script = (): string => `trap "exit 7" TERM; : >${fileOf('ready')}; while :; do sleep 0.05; done 2>&-`;

/** A pipe that is full, and that is read only on request. */
class FullPipe {
  readonly fd: number;
  readonly #reader: number;

  constructor() {
    const path = fileOf('pipe');
    execFileSync('mkfifo', [path]);
    this.#reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    this.fd = openSync(path, 'w');
    onTestFinished(() => [this.#reader, this.fd].forEach(closeSync));
    expect(() => {
      for (;;) writeSync(this.#reader, Buffer.alloc(4_096));
    }).toThrow('EAGAIN');
  }

  /** Reads until `program` has exited, and returns what it wrote. */
  async outputOf(program: ChildProcess): Promise<string> {
    const buffer = Buffer.alloc(65_536);
    let text = '';
    await until(() => {
      const hasExited = program.exitCode !== null;
      expect(() => {
        for (;;) text += buffer.toString('latin1', 0, readSync(this.#reader, buffer));
      }).toThrow('EAGAIN');
      return hasExited;
    }, 'conclave exits');
    return text.replaceAll('\0', '');
  }
}

type Output = number | 'ignore' | 'pipe';

function start(args: readonly string[], outputs: readonly [Output, Output], env = {}): ChildProcess {
  const program = spawn(process.execPath, [join(root, 'dist/cli/main.js'), ...args], {
    env: { ...process.env, CONCLAVE_ENDPOINTS: cli.cluster.endpoints.join(), ...env },
    stdio: ['ignore', ...outputs],
    detached: true,
  });
  onTestFinished(() => void program.kill('SIGKILL'));
  return program;
}

async function statusOf(program: ChildProcess): Promise<number | string | null> {
  await until(() => (program.exitCode ?? program.signalCode) !== null, 'conclave exits', 10_000);
  return program.exitCode ?? program.signalCode;
}

/** Starts `conclave lock` with a command, and waits until that runs. */
async function lock(outputs: readonly [Output, Output], env = {}, ttl = longTtl): Promise<ChildProcess> {
  const program = start(['lock', cli.name, ...ttl, '--', 'sh', '-c', script()], outputs, env);
  await appears('ready');
  return program;
}

const warning = () =>
  onSigurg(
    `process.emitWarning('careful'); process.getBuiltinModule('fs').writeFileSync('${fileOf('warned')}', '')`,
  );

describe('while the reader of stdout and stderr is stalled', () => {
  it.each([
    ['lock', 'mutex', []],
    ['rwlock', 'rwLock', ['--write']],
    ['semaphore', 'semaphore', ['--limit', '1']],
    ['elect', 'election', []],
  ] as const)(
    'conclave %s obeys a release request, and exits with the status of its command',
    async (name, kind, flags) => {
      const { fd } = new FullPipe();
      const program = start([name, cli.name, ...flags, ...longTtl, '--', 'sh', '-c', script()], [fd, fd]);
      await appears('ready');
      await cli.other.requestRelease(kind, cli.name, { reason: 'deploy' });
      expect(await statusOf(program)).toBe(7);
    },
  );

  it('conclave queue work stops a canceled job, and runs the next one', async () => {
    const { fd } = new FullPipe();
    const queue = cli.other.queue(cli.name);
    await queue.enqueueAll(['first', 'second'].map((id) => ({ id, value: 'x' })));
    const command = ['sh', '-c', `[ $CONCLAVE_JOB_ID = second ] && exit; ${script()}`];
    const program = start(
      ['queue', 'work', cli.name, '--until-empty', ...longTtl, '--', ...command],
      [fd, fd],
    );
    await appears('ready');
    await queue.cancel('first');
    expect(await statusOf(program)).toBe(0);
    expect(await queue.get('second')).toMatchObject({ state: 'completed' });
  });

  it('a process warning stops neither renewals nor signals', async () => {
    const { fd } = new FullPipe();
    const program = await lock([fd, fd], warning(), ['--ttl', '10s']);
    program.kill('SIGURG');
    await appears('warned');
    const [ticket = ''] = await cli.keys(`conclave/lock/${cli.name}/`);
    const { lease } = (await cli.other.store.get(ticket)).kvs[0]!;
    let least = Infinity;
    await until(
      async () => {
        const { ttlSeconds } = await cli.other.store.lease.timeToLive(lease);
        least = Math.min(least, ttlSeconds);
        return ttlSeconds > least;
      },
      'the lease is renewed',
      12_000,
    );
    program.kill('SIGTERM');
    expect(await statusOf(program)).toBe(7);
  });

  it('a command without a lease exits although its error is not read', async () => {
    const { fd } = new FullPipe();
    expect(await statusOf(start(['kv', 'frob'], [fd, fd]))).toBe(64);
  });

  it('the exit waits for results, which stay in order with messages', async () => {
    const pipe = new FullPipe();
    const program = start(['lock', cli.name, ...longTtl], [pipe.fd, pipe.fd]);
    const isHeld = async (): Promise<boolean> => (await cli.keys(`conclave/lock/${cli.name}/`)).length > 0;
    await until(isHeld, 'the lock is acquired');
    await cli.other.requestRelease('mutex', cli.name, { reason: 'deploy' });
    await until(async () => !(await isHeld()), 'the lock is released');
    await delay(2_000); // longer than an exit waits for stderr
    expect(await pipe.outputOf(program)).toMatch(/^key .+\ntoken .+\nconclave: .*deploy.*\n$/);
    expect(program.exitCode).toBe(0);
  });

  it('a message is retried if another process has made the pipe non-blocking', async () => {
    const pipe = new FullPipe();
    const code = `process.stderr; fs.writeFileSync('${fileOf('ready')}', ''); setInterval(() => {}, 1_000)`;
    const args = ['lock', cli.name, ...longTtl, '--', process.execPath, '-e', code];
    const program = start(args, ['ignore', pipe.fd], warning());
    await appears('ready');
    program.kill('SIGURG');
    await appears('warned');
    await delay(200); // lets the write fail
    program.kill('SIGTERM');
    expect(await pipe.outputOf(program)).toContain('careful');
  });
});

it('conclave lock leaves its pipes blocking while it waits, because the command of the holder may share them', async () => {
  await using _ = await cli.other.mutex(cli.name).acquire();
  const program = start(['lock', cli.name, ...longTtl, '--', 'true'], ['pipe', 'pipe'], warning());
  await until(async () => (await cli.keys(`conclave/lock/${cli.name}/`)).length === 2, 'conclave waits');
  program.kill('SIGURG');
  await once(program.stderr!, 'data');
  for (const fd of [1, 2]) {
    const [, flags = ''] = /flags:\s+(\d+)/.exec(readFileSync(`/proc/${program.pid}/fdinfo/${fd}`, 'utf8'))!;
    expect(Number.parseInt(flags, 8) & constants.O_NONBLOCK, `fd ${fd}`).toBe(0);
  }
});

it.each(['closed', 'on a full disk'])('a warning changes nothing if stderr is %s', async (state) => {
  const full = openSync('/dev/full', 'w');
  onTestFinished(() => closeSync(full));
  const program = await lock(['ignore', state === 'closed' ? 'pipe' : full]);
  program.stderr?.destroy();
  await cli.other.requestRelease('mutex', cli.name, { reason: 'deploy' });
  expect(await statusOf(program)).toBe(7);
  expect(await statusOf(start(['kv', 'frob'], ['ignore', full]))).toBe(64);
});

describe('on a terminal', () => {
  const isFree = async (): Promise<boolean> => (await cli.keys(`conclave/lock/${cli.name}/`)).length === 0;

  it('that is paused, conclave lock obeys a release request', async () => {
    await using terminal = new Terminal(
      `lock ${cli.name} --ttl 60s -- sh -c '${script()}'`,
      cli.cluster.endpoints,
    );
    terminal.type('\x13');
    await appears('ready');
    await cli.other.requestRelease('mutex', cli.name, { reason: 'deploy' });
    await until(isFree, 'the lock is released', 10_000);
    expect(await terminal.ended).toBe(7);
  });

  it('that is paused, conclave barrier meet passes, and later erases its status line before its result', async () => {
    await using terminal = new Terminal(`barrier meet ${cli.name} --parties 3`, cli.cluster.endpoints, 80);
    await terminal.shows('1 of 3');
    terminal.type('\x13');
    const barrier = cli.other.cyclicBarrier(cli.name, { parties: 3 });
    const second = barrier.wait();
    await delay(500); // lets the status line change
    await Promise.all([second, barrier.wait()]);
    const tickets = `conclave/cyclic-barrier/${cli.name}/in/`;
    await until(async () => (await cli.keys(tickets)).length === 0, 'conclave has left the barrier', 10_000);
    terminal.type('\x11');
    expect(await terminal.ended).toBe(0);
    expect(terminal.shown).toContain('\r\x1b[Kround  ');
    expect(terminal.shown).toMatch(/index {2}0\r\n$/);
  });

  it('that was closed, conclave lock keeps the lock for a command that ignores the hangup', async () => {
    const command = `trap "" HUP; ${script().replace('exit 7', `sleep 0.5; : >${fileOf('finished')}; exit`)}`;
    const terminal = new Terminal(`lock ${cli.name} --ttl 60s -- sh -c '${command}'`, cli.cluster.endpoints);
    await appears('ready');
    await terminal.hangUp();
    await cli.other.requestRelease('mutex', cli.name, { reason: 'deploy' });
    await until(isFree, 'the lock is released', 10_000);
    expect(existsSync(fileOf('finished'))).toBe(true);
  });
});
