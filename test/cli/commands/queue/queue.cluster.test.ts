import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { Queue } from '../../../../src/index.js';
import { pollOptions } from '../../../support/rig/timeouts.js';
import { mentioning } from '../../../support/mentioning.js';
import { type ConclaveProgram, type ExitResult, until } from '../../conclave-program.js';
import { commandLine } from '../../fixture.js';
import { byFormat } from '../../../support/queue-format.js';

const cli = commandLine();
let queue: Queue;

beforeEach(() => {
  queue = cli.other.queue(cli.name);
});

function start(command: string, ...args: readonly string[]): ConclaveProgram {
  return cli.start('queue', command, cli.name, ...args);
}

function run(command: string, ...args: readonly string[]): Promise<ExitResult> {
  return start(command, ...args).feed().ended;
}

/** Runs a command that must succeed, and returns what it prints with --json. */
async function json(command: string, ...args: readonly string[]): Promise<unknown> {
  const { status, stdout } = await run(command, ...args, '--json');
  expect(status).toBe(0);
  return JSON.parse(stdout);
}

function work(...args: readonly string[]): ConclaveProgram {
  return start('work', ...args).feed();
}

describe('conclave queue push', () => {
  it('enqueues a job and prints its id', async () => {
    const { status, stdout, stderr } = await run('push', 'hello', '--priority', '3');
    expect([status, stderr]).toEqual([0, '']);
    const delivery = await queue.receive();
    expect([stdout, delivery.value]).toEqual([`${delivery.id}\n`, 'hello']);
    await delivery.ack();
  });

  it('enqueues a job only once per id and reports the duplicate', async () => {
    const first = await run('push', '{"a":1}', '--as', 'json', '--id', 'one', '--json');
    expect(first).toEqual({ status: 0, stdout: '{"id":"one","created":true}\n', stderr: '' });
    const again = await run('push', '{"a":2}', '--as', 'json', '--id', 'one');
    expect(again).toMatchObject({ status: 0, stdout: 'one\n' });
    expect(again.stderr).toMatch(/^conclave: .+\n$/);
    const delivery = await queue.receive();
    expect(delivery.value).toEqual({ a: 1 });
    await delivery.ack();
    expect(await queue.inspect()).toMatchObject({ ready: 0 });
  });

  it('enqueues a finished id again with --reuse-id', async () => {
    await queue.enqueue('first', { id: 'reused' });
    await (await queue.receive()).ack();
    expect((await run('push', 'second', '--reuse-id')).stderr).toContain('--reuse-id requires --id');
    const again = await run('push', 'second', '--id', 'reused', '--reuse-id', '--json');
    expect(again).toEqual({ status: 0, stdout: '{"id":"reused","created":true}\n', stderr: '' });
    await (await queue.receive()).ack();
  });

  it('enqueues a job for each line of stdin, in order, and prints the count', async () => {
    const lines = Array.from({ length: 100 }, (_, i) => `line ${i}`);
    const ended = await start('push', '-').feed(`${lines.join('\n')}\n\nlast`).ended;
    expect(ended).toEqual({ status: 0, stdout: expect.stringMatching(/^101 /) as string, stderr: '' });
    const values: unknown[] = [];
    while (values.length < 101) {
      const delivery = await queue.receive({ timeoutMs: 0 });
      values.push(delivery.value);
      await delivery.ack();
    }
    expect(values).toEqual([...lines, 'last']);
  });

  it.each([
    ['Notepad', Buffer.from('\ufeffZoë\r\nada\r\n')],
    ['PowerShell', Buffer.from('\ufeffZoë\r\nada\r\n', 'utf16le')],
    ['Excel on a Mac', Buffer.from('Zoë\rada\r')],
  ])('enqueues a job for each line of a file saved by %s', async (_program, bytes) => {
    expect(await start('push', '-').feed(bytes).ended).toMatchObject({ status: 0, stderr: '' });
    const { jobs } = await queue.jobs();
    expect(jobs.map(({ value }) => value)).toEqual(['Zoë', 'ada']);
  });

  it('enqueues nothing from Latin-1 input and reports the line number', async () => {
    const ended = await start('push', '-').feed(Buffer.from('ada\nZoë\n', 'latin1')).ended;
    expect(ended).toMatchObject({
      status: 65,
      stderr: expect.stringMatching(mentioning('line 2', 'stdin')) as unknown,
    });
    expect(await queue.inspect()).toMatchObject({ ready: 0 });
  });

  it('enqueues the complete lines while stdin is idle, and stops on a signal', async () => {
    await using program = start('push', '-', '--json');
    program.child.stdin?.write('one\ntwo\nthr');
    await until(() => program.stdout.split('\n').length === 3, 'two jobs are enqueued');
    program.child.kill('SIGINT');
    const { status, stderr } = await program.ended;
    expect(status).toBe(130);
    expect(stderr).toMatch(mentioning(2));
    expect(await queue.inspect()).toMatchObject({ ready: 2 });
  });

  it('rejects invalid JSON and reports the line number', async () => {
    const ended = await start('push', '-', '--as', 'json').feed('1\n2\n{').ended;
    expect(ended.status).toBe(64);
    expect(ended.stderr).toMatch(mentioning('line 3', 'JSON'));
    expect(ended.stderr).toMatch(mentioning(2));
  });

  it('enqueues a delayed job', async () => {
    await run('push', 'x', '--delay', '1h');
    expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 1 });
  });
});

describe('conclave queue work', () => {
  it('runs a command for each job and passes it the id, attempt, token and value', async () => {
    await queue.enqueue('some text', { id: 'a b' });
    await queue.enqueue({ a: 1 }, { id: 'json' });
    const script = 'echo "$CONCLAVE_JOB_ID $CONCLAVE_JOB_ATTEMPT $CONCLAVE_FENCING_TOKEN $(cat)"';
    const { status, stdout, stderr } = await work('--until-empty', '--', 'sh', '-c', script).ended;
    expect([status, stderr]).toEqual([0, '']); // no progress bar without a terminal
    expect(stdout).toMatch(/^a b 1 \d+ some text\njson 1 \d+ \{"a":1\}\n$/);
    expect(await queue.waitFor('a b')).toEqual({ state: 'completed', result: undefined });
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [], dead: 0, workers: 0 });
  });

  it('ends each value with one newline, so that a read loop sees every line', async () => {
    await queue.enqueueAll(['ann', 'bob\n', 'a\nb', '', { a: 1 }].map((value) => ({ value })));
    const script = 'while read -r line; do echo "[$line]"; done';
    const { stdout } = await work('--until-empty', '--', 'sh', '-c', script).ended;
    expect(stdout).toBe('[ann]\n[bob]\n[a]\n[b]\n[]\n[{"a":1}]\n');
  });

  it('retries a failed command, and dead-letters the job immediately on exit status 65', async () => {
    await queue.enqueue('x', { id: 'later', attempts: 2, backoff: { minMs: 50 } });
    await queue.enqueue('x', { id: 'never' });
    const script =
      '[ $CONCLAVE_JOB_ID = never ] && exit 65; [ $CONCLAVE_JOB_ATTEMPT-$CONCLAVE_JOB_IS_LAST_ATTEMPT = 2-true ] || exit 3';
    expect((await work('--until-empty', '--', 'sh', '-c', script).ended).status).toBe(0);
    expect(await queue.waitFor('later')).toEqual({ state: 'completed', result: undefined });
    expect(await queue.deadLetters.get('never')).toMatchObject({
      reason: 'failed',
      attempts: 1,
      error: expect.stringMatching(mentioning(65)) as string,
    });
  });

  it('drops dead letters after --keep-dead', async () => {
    await queue.enqueue('x', { id: 'never' });
    const run = (time: string) =>
      work('--keep-dead', time, '--until-empty', '--', 'sh', '-c', 'exit 65').ended;
    expect((await run('5ms')).status).toBe(64);
    expect((await run('0')).status).toBe(0);
    expect(await queue.get('never')).toBeUndefined();
  });

  it('records jobs with --keep-recent, which recent lists in pages until clear-finished', async () => {
    await queue.enqueueAll([
      { id: 'good', value: 'a\x1b[2J' },
      { id: 'bad', value: { to: 'ada' }, group: 'acme' },
      { id: "it's", value: 'x'.repeat(40_000) },
    ]);
    const script = '[ $CONCLAVE_JOB_ID != bad ] || exit 65';
    await work('--keep-recent', '5', '--until-empty', '--', 'sh', '-c', script).ended;
    const page = await queue.recent({ limit: 1 });
    const { stdout, stderr } = await run('recent');
    const rows = stdout
      .replace(/\d{4}-\S+Z/g, 'TIME')
      .trimEnd()
      .split('\n');

    expect(rows.map((row) => row.split(/ {2,}/))).toEqual([
      ['ID', 'STATE', 'GROUP', 'ATTEMPTS', 'FINISHED', 'VALUE', 'ERROR'],
      ["it's", 'completed', '1', 'TIME', '(too large)'],
      ['bad', 'dead', 'acme', '1', 'TIME', '{"to":"ada"}', expect.stringMatching(mentioning(65))],
      ['good', 'completed', '1', 'TIME', 'a\\u{1b}[2J'],
    ]);
    expect(stderr).toBe('conclave: 3 of 3 recent jobs\n');
    expect((await run('recent', '--limit', '1')).stderr).toBe(
      `conclave: 1 of 3 recent jobs; for older ones, use --after '${page.next!.replace("'", "'\\''")}'\n`,
    );
    expect(await json('recent', '--state', 'completed', '--after', page.next!)).toMatchObject({
      jobs: [{ id: 'good' }],
      total: 2,
    });

    expect(await json('clear-finished', '--older-than', '1h')).toEqual({ name: cli.name, removed: 0 });
    expect(await run('clear-finished')).toEqual({
      status: 0,
      stdout: '2 outcomes removed, not counting recent records\n',
      stderr: '',
    });
    expect((await run('recent')).stderr).toMatch(/^conclave: .+ no recent jobs\..+--keep-recent.+\n$/);
    expect(await queue.inspect()).toMatchObject({ dead: 1 });
  });

  it('runs --concurrency commands concurrently', async () => {
    await queue.enqueueAll(['a', 'b', 'c'].map((value) => ({ value })));
    await using worker = work('--concurrency', '3', '--', 'sh', '-c', 'echo began; sleep 1000');
    await until(() => worker.stdout.split('began').length === 4, 'all three run');
    expect((await queue.inspect()).running).toHaveLength(3);
  });

  it('kills the command of a canceled job if the claim is then lost', async () => {
    await queue.enqueue('x', { id: 'one' });
    const script = 'trap "echo ignored" TERM; echo began; while :; do sleep 0.05; done';
    await using worker = work('--until-empty', '--', 'sh', '-c', script);
    await worker.printed('began');
    await queue.cancel('one');
    await worker.printed('ignored');
    await queue.forceRelease('one');
    expect((await worker.ended).stderr).toContain('SIGKILL');
  });

  it('stops the command of a canceled job', async () => {
    await queue.enqueue('x', { id: 'one' });
    const script = 'trap "exit 1" TERM; echo began; while :; do sleep 0.05; done';
    await using worker = work('--', 'sh', '-c', script);
    await worker.printed('began');
    expect(await json('cancel', 'one')).toEqual({ id: 'one', was: 'running' });
    expect(await queue.waitFor('one')).toEqual({ state: 'cancelled' });
    await vi.waitFor(() => expect(worker.stderr).toMatch(mentioning('SIGTERM', 'sh')), pollOptions);
    expect(worker.stderr).not.toContain('SIGKILL');
    worker.child.kill('SIGTERM');
    expect((await worker.ended).status).toBe(0);
  });

  it.each([false, true])('reports the timeout of a job once (canceled before: %s)', async (isCanceled) => {
    await queue.enqueue('x', { id: 'one', attempts: 1, timeoutMs: 1_000 });
    await using worker = work('--until-empty', '--', 'sh', '-c', 'trap "" TERM; echo began; exec sleep 1000');
    await Promise.race([worker.printed('began'), worker.ended]);
    if (isCanceled) await queue.cancel('one');
    const { status, stderr } = await worker.ended;
    expect(stderr.replace(/^.*: cancelled: sending SIGTERM to sh\n/, '')).toBe(
      'conclave: job "one" did not finish within its timeoutMs of 1000; sending SIGKILL to sh\n',
    );
    expect(status).toBe(0);
  });

  it('kills the command of a lost job and keeps working', async () => {
    await queue.enqueue('x', { id: 'one', backoff: { minMs: 1 } });
    const script = '[ $CONCLAVE_JOB_ATTEMPT = 1 ] || exit 0; echo began; exec sleep 1000';
    // The worker reads its claim once per TTL, but at most every 10 s.
    await using worker = work('--ttl', '10s', '--', 'sh', '-c', script);
    await worker.printed('began');
    const [claim = ''] = await cli.keys(
      `conclave/queue/${cli.name}/${byFormat('active/one/', 'live/worker/')}`,
    );
    await cli.cluster.etcdctl('del', claim);
    expect(await queue.waitFor('one')).toEqual({ state: 'completed', result: undefined });
    await vi.waitFor(() => expect(worker.stderr).toMatch(mentioning('SIGKILL', 'sh')), pollOptions);
    worker.child.kill('SIGTERM');
    expect((await worker.ended).status).toBe(0);
  });

  it('waits for running jobs and claims no more after the first signal', async () => {
    await queue.enqueue('x', { id: 'one' });
    await queue.enqueue('x', { id: 'two' });
    await using folder = await mkdtempDisposable(join(tmpdir(), 'conclave-'));
    const script = 'echo began; while [ ! -e "$0/go" ]; do sleep 0.05; done';
    await using worker = work('--', 'sh', '-c', script, folder.path);
    await worker.printed('began');
    worker.child.kill('SIGTERM');
    await writeFile(join(folder.path, 'go'), '');
    expect((await worker.ended).status).toBe(0);
    expect(await queue.waitFor('one')).toEqual({ state: 'completed', result: undefined });
    expect(await queue.inspect()).toMatchObject({ ready: 1, running: [] });
  });

  it('stops running jobs on the second signal and returns them without counting the attempt', async () => {
    await queue.enqueue('x', { id: 'one' });
    await using worker = work('--until-empty', '--', 'sh', '-c', 'echo began; exec sleep 1000');
    await worker.printed('began');
    worker.child.kill('SIGINT');
    worker.child.kill('SIGTERM');
    expect((await worker.ended).status).toBeGreaterThan(128);
    const delivery = await queue.receive();
    expect(delivery.attempt).toBe(1);
    await delivery.ack();
  });

  it('returns the job to the queue if the command does not exist', async () => {
    await queue.enqueue('x', { id: 'one' });
    const { status, stderr } = await work('--', 'no-such-command').ended;
    expect(status).toBe(127);
    expect(stderr).toContain('no-such-command');
    const delivery = await queue.receive();
    expect(delivery.attempt).toBe(1);
    await delivery.ack();
  });

  it('dead-letters a job for which the command cannot be spawned instead of retrying forever', async () => {
    await queue.enqueue('x', { id: 'a\0b', attempts: 1 });
    expect((await work('--until-empty', '--', 'true').ended).status).toBe(0);
    expect(await queue.deadLetters.get('a\0b')).toMatchObject({ reason: 'failed' });
  });
});

describe('conclave queue stat', () => {
  it('shows the counts, and the worker and progress of each running job', async () => {
    await queue.enqueueAll(['a', 'b', 'c'].map((id) => ({ value: id, id })));
    await queue.enqueue('x', { runAt: Date.now() + 3_600_000 });
    const delivery = await queue.receive();
    await delivery.progress('half');
    const { status, stdout } = await run('stat');
    const [summary, header, line] = stdout.split('\n');
    expect(status).toBe(0);
    expect(summary).toBe(`queue ${cli.name}: 2 ready, 1 delayed, 1 running, 0 dead`);
    expect(header).toMatch(/^JOB +ATTEMPT +WORKER +SINCE +PROGRESS$/);
    expect(line).toMatch(/^a +1 +other \(\S+:\d+\) +\d{4}-\S+Z +half$/);
    expect(JSON.parse((await run('stat', '--json')).stdout)).toMatchObject({
      name: cli.name,
      ready: 2,
      running: [{ id: 'a', attempt: 1, progress: 'half', isOrphan: false }],
    });
    await delivery.ack();
  });

  it('--watch prints a line for each change until it receives a signal', async () => {
    await using watching = start('stat', '--watch').feed();
    await watching.printed('0 ready');
    await queue.enqueue('x');
    await watching.printed('1 ready');
    const delivery = await queue.receive();
    await watching.printed('1 running');
    await delivery.fail('no');
    await watching.printed('1 dead');
    watching.child.kill('SIGINT');
    expect(await watching.ended).toMatchObject({ status: 0, stderr: '' });
  });
});

describe('conclave queue dead, retry and cancel', () => {
  async function deadLetter(id: string): Promise<void> {
    await queue.enqueue('x', { id });
    await (await queue.receive()).fail(new Error('broken\nbeyond repair'));
  }

  it('list, retry and drop dead-letter jobs', async () => {
    for (const id of ['a', 'b', 'c', 'd']) await deadLetter(id);
    const { stdout } = await run('dead');
    expect(stdout).toMatch(
      /^ID +REASON +ATTEMPTS +SINCE +ERROR\na +failed +1 +\S+Z +Error: broken beyond repair\n/,
    );
    expect(await json('retry', 'a')).toEqual({ id: 'a', did: 'retry' });
    expect(await run('drop', 'b')).toEqual({ status: 0, stdout: 'dropped\n', stderr: '' });
    const [line] = (await run('dead', '--json')).stdout.split('\n');
    expect(JSON.parse(line ?? '')).toMatchObject({ id: 'c', value: 'x', attempts: 1 });
    expect(await run('retry', '--all', '--json')).toEqual({
      status: 0,
      stdout: '{"retried":2}\n',
      stderr: '',
    });
    expect(await queue.inspect()).toMatchObject({ ready: 3, dead: 0 });
  });

  it('show the error of each attempt', async () => {
    await queue.enqueue('x', { id: 'a', attempts: 2 });
    await (await queue.receive()).retry({ delayMs: 0, error: 'no\nanswer' });
    await (await queue.receive()).retry({ error: 'refused' });
    const { stdout } = await run('show', 'a');
    const lines = [
      /^state: dead$/,
      /^reason: failed$/,
      /^error: refused$/,
      /^attempt 1 failed at \S+Z: no answer$/,
    ];
    expect(stdout.split('\n')).toEqual(
      [...lines, /^attempt 2 failed at \S+Z: refused$/, /^$/].map(
        (line) => expect.stringMatching(line) as string,
      ),
    );
    const [line] = (await run('dead', '--json')).stdout.split('\n');
    expect(JSON.parse(line ?? '')).toMatchObject({
      errors: [{ attempt: 1, error: 'no\nanswer' }, { attempt: 2 }],
    });
    await queue.deadLetters.drop('a');
  });

  it('exit with 66 if the job does not exist', async () => {
    const all: readonly (readonly [string, ...string[]])[] = [
      ['retry', 'x'],
      ['drop', 'x'],
      ['cancel', 'x'],
    ];
    for (const args of all) {
      const { status, stderr } = await run(...args);
      expect([status, stderr]).toEqual([66, expect.stringContaining('"x"')]);
    }
  });

  it('cancel a waiting job', async () => {
    await queue.enqueue('x', { id: 'one' });
    expect(await run('cancel', 'one')).toMatchObject({ status: 0, stdout: 'cancelled\n' });
    expect(await queue.inspect()).toMatchObject({ ready: 0 });
  });
});

describe('the queue management commands', () => {
  it('show that a running job was canceled', async () => {
    await queue.enqueue('x', { id: 'one' });
    const job = await queue.receive();
    await queue.cancel('one');

    expect((await run('stat')).stdout).toMatch(/ CANCELED\none .* yes\n$/);
    expect((await run('jobs', '--state', 'running')).stdout).toMatch(/ CANCELED +VALUE\none .* yes +x\n$/);
    expect((await run('jobs', '--search', 'x')).stdout).toMatch(/\none +running, canceled +x\n$/);
    expect((await run('show', 'one')).stdout).toContain('"isCancelled":true');
    expect(await json('stat')).toMatchObject({ running: [{ isCancelled: true }] });
    await job.ack();
  });

  it('show the dependencies of a job', async () => {
    await queue.enqueueFlow([
      { id: 'charge', value: 'x' },
      { id: 'ship', value: 'x', after: ['charge'] },
    ]);
    expect((await run('jobs', '--state', 'held')).stdout).toMatch(
      /^ID .* AFTER +VALUE\nship .* charge +x\n$/,
    );
    expect((await run('show', 'ship')).stdout).toMatch(/\nstate: held\n[^]*\nafter: \["charge"\]\n/);
    expect((await run('stat')).stdout).toMatch(/1 ready, 1 \D+, 0 running/);
    expect((await run('jobs', '--state', 'delayed')).stderr).toMatch(
      mentioning('delayed', cli.name, '1 ready', '--state'),
    );
  });

  it('list all queues, the jobs of a queue and the details of a job', async () => {
    await queue.enqueue('first\nline', { id: 'a' });
    await queue.enqueue({ to: 'ada' }, { id: 'b', group: 'g' });
    await queue.enqueue('x', { id: 'later', runAt: Date.now() + 3_600_000 });
    const delivery = await queue.receive();
    const all = await cli.run('queue', 'list');
    expect(all.stdout).toMatch(
      new RegExp(
        `^NAME +READY .* IDLE WORKERS.*\n(.*\n)*${cli.name} +${byFormat('1 +1 +0', '0 +1 +1')} +0 +1 +0 +0`,
      ),
    );
    const state = byFormat('ready', 'grouped');
    expect((await run('jobs', ...byFormat([], ['--state', state]))).stdout).toMatch(
      /^ID .* VALUE\nb +g +0 .* \{"to":"ada"\}\n$/,
    );
    expect((await run('jobs', '--state', 'running')).stdout).toMatch(/\na +0 .* other \(.*\) +first line\n$/);
    expect((await run('jobs', '--state', 'delayed', '--json')).stdout).toContain('"id":"later"');
    expect((await run('show', 'b')).stdout).toContain(`id: b\nstate: ${state}\nvalue: {"to":"ada"}\n`);
    await delivery.ack();
    expect((await run('show', 'a')).stdout).toBe('state: completed\n');
    expect(await run('show', 'no-such-job')).toMatchObject({ status: 66, stdout: '' });
  });

  it('list waiting and finished jobs, and show the causes of an error', async () => {
    for (const id of ['a', 'b', 'c', 'd']) await queue.enqueue('x', { id });
    await (await queue.receive()).ack('sent');
    const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
    await (await queue.receive()).fail(new TypeError('fetch failed', { cause }));
    await queue.cancel('c');
    const listed = async (state: string): Promise<string> => (await run('jobs', '--state', state)).stdout;

    expect(await listed('completed')).toMatch(/^ID +RESULT\na +sent\n$/);
    expect(await listed('dead')).toMatch(/^ID +REASON .*\nb +failed .* TypeError: fetch failed\n$/);
    expect(await listed('cancelled')).toMatch(/^ID\nc\n$/);
    expect(await listed('waiting')).toMatch(/^ID +STATE .*\nd +ready /);
    expect((await run('show', 'b')).stdout).toMatch(
      /\n {2}caused by: Error: refused \(ECONNREFUSED\)\n {2}at /,
    );
  });

  it('pause, drain and resume a queue', async () => {
    await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    expect(await run('pause')).toEqual({ status: 0, stdout: 'paused\n', stderr: '' });
    expect(await queue.inspect()).toMatchObject({ isPaused: true });
    expect((await run('clear', '--older-than', '1h')).stdout).toBe('0 removed\n');
    expect((await run('clear')).stdout).toBe('2 removed\n');
    expect((await run('resume')).stdout).toBe('resumed\n');
    expect(await queue.inspect()).toMatchObject({ isPaused: false, ready: 0 });
  });

  it('list schedules with `queue schedules` and remove them with `queue unschedule`', async () => {
    await queue.schedule('nightly', { cron: '0 3 * * *', timeZone: 'UTC' }, 'x');
    await queue.schedule('often', { everyMs: 3_600_000 }, 'x');
    const { stdout } = await run('schedules');
    expect(stdout).toMatch(/^NAME +WHEN +NEXT\nnightly +0 3 \* \* \* UTC +\S+T03:00:00.000Z\noften +every /);
    expect(await json('unschedule', 'often')).toEqual({ name: cli.name, schedule: 'often' });
    expect(await run('unschedule', 'often')).toMatchObject({ status: 66, stdout: '' });
  });
});
