import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { root, run } from '../project/program.js';
import { mentioning } from '../support/mentioning.js';

/** Loads a benchmark module, which is plain JavaScript without type declarations. */
const load = async <T>(file: string): Promise<T> => (await import(join(root, 'bench', file))) as T;

interface Driver {
  readonly faults?: readonly string[];
  measure(task: object, processes: number): Promise<unknown>;
  close(): Promise<void>;
}

type NewDriver = new (command: string[], server: object, options?: object) => Driver;

const folder = mkdtempSync(join(tmpdir(), 'conclave-bench-test-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('the benchmark rejects a lock that had two concurrent holders', async () => {
  const { LockDriver } = await load<{ LockDriver: NewDriver }>('comparison/lock-driver.js');
  const noServer = { address: '', folder, cpuMs: () => 0, commits: () => 0, requests: () => 0 };
  const worker = join(root, 'bench/peers/worker.js');
  const driver = new LockDriver([process.execPath, worker, '../../test/bench/unlocked'], noServer);
  const task = { use: 'lock', name: 'one', tasks: 1, times: 20, durationMs: 60_000 };

  await driver.measure({ ...task, sessions: 1 }, 1); // a single session passes
  await expect(driver.measure({ ...task, sessions: 2 }, 1)).rejects.toThrow(mentioning(40, 'updates'));
  await driver.close();
});

const idleServer = { address: '', cpuMs: () => 0, requests: () => 0 };

it.each([
  ['two leaders around a resignation', { use: 'resign', times: 9 }, /two leaders/],
  ['two leaders around a crash', { use: 'crash', elections: 2, withinMs: 1_000 }, /two leaders/],
  ['a barrier that does not wait for a late party', { use: 'barrier', parties: 3 }, /before all parties/],
])('the benchmark rejects %s', async (_, task, message) => {
  const { CoordinationDriver } = await load<{ CoordinationDriver: NewDriver }>(
    'coordination/coordination-driver.js',
  );
  const worker = join(root, 'bench/coordination/worker.js');
  const command = [process.execPath, worker, '../../test/bench/uncoordinated'];
  const driver = new CoordinationDriver(command, idleServer);
  onTestFinished(() => driver.close());

  await expect(driver.measure(task, 2)).rejects.toThrow(message);
});

it('the benchmark times a barrier round from the first arrival, and rejects either kind of early pass', async () => {
  const { timeRounds } = await load<{
    timeRounds: (driver: object, task: object, processes: number) => Promise<object>;
  }>('coordination/barriers.js');
  const first = { enteringAt: 10, enteredAt: 30, leavingAt: 40, leftAt: 60 };
  const withSecond = (second: object): Promise<object> => {
    const request = (): object[] => [first, { ...first, ...second }];
    const driver = { server: idleServer, open: () => {}, newName: () => '', requestAll: () => [0], request };
    return timeRounds(driver, { parties: 2, times: 1 }, 1);
  };

  await expect(withSecond({ enteringAt: 20, leftAt: 70 })).resolves.toMatchObject({ elapsedMs: 60 });
  await expect(withSecond({ enteringAt: 31, enteredAt: 32 })).rejects.toThrow('a party entered before');
  await expect(withSecond({ leavingAt: 61, leftAt: 62 })).rejects.toThrow('a party left before');
});

/** Returns a peer whose first run is correct, and whose later runs have the fault. */
async function faultyQueue(fault: string, options: object = {}): Promise<Driver> {
  const { QueueDriver } = await load<{ QueueDriver: NewDriver }>('queue/queue-driver.js');
  const noServer = { address: fault, cpuMs: () => 0, requests: () => 0 };
  const worker = join(root, 'bench/queue/worker.js');
  const command = [process.execPath, worker, '../../../test/bench/faulty-queue'];
  const driver = new QueueDriver(command, noServer, options);
  onTestFinished(() => driver.close());
  return driver;
}

const queueTask = {
  use: 'work',
  queue: 'q',
  concurrency: 1,
  perCall: 1,
  waiting: 5,
  durationMs: 10,
  warmUpMs: 0,
  leadInMs: 0,
};

interface Comparison {
  readonly results: Readonly<Record<string, object>>;
  readonly faults: Readonly<Record<string, string>>;
}

/** Runs a warm-up round and one measured round. */
async function compareQueues(drivers: Record<string, Driver>): Promise<Comparison> {
  const { compare } = await load<{
    compare: (scenario: object, drivers: object, rounds: number) => Promise<Comparison>;
  }>('comparison/rounds.js');
  const peers = { conclave: {}, other: {}, absent: {} };
  return compare({ name: 'jobs', title: 'Jobs', task: queueTask, peers }, drivers, 1);
}

it.each([
  ['loses a job', /\d+ jobs were enqueued/],
  ['crashes', /exited with status 3/],
  ['hangs', /did not respond within 5000 ms/],
])('the benchmark continues without a peer that %s', { timeout: 30_000 }, async (fault, message) => {
  const other = await faultyQueue(fault, fault === 'hangs' ? { timeoutMs: 5_000 } : {});
  const { results, faults } = await compareQueues({ conclave: await faultyQueue('none'), other });

  expect(Object.keys(results)).toEqual(['conclave']);
  expect(faults['other']).toMatch(message);
  await other.measure(queueTask, 1); // the next scenario gets a new process and a new queue
});

it.each(['loses a job', 'delivers a job twice', 'crashes'])(
  'the benchmark fails if the current Conclave %s',
  async (fault) => {
    const conclave = await faultyQueue(fault, { isCurrent: true });
    await expect(compareQueues({ conclave })).rejects.toThrow('conclave failed in jobs');
  },
);

it('the benchmark reports a queue that delivers a job twice', async () => {
  const driver = await faultyQueue('delivers a job twice');
  await driver.measure(queueTask, 1);
  expect(driver.faults).toEqual([]);
  await driver.measure(queueTask, 1);
  expect(driver.faults).toEqual([expect.stringMatching(/\d+ jobs/)]);
});

it('the report has a row for each peer that failed or was skipped', async () => {
  const { report } = await load<{ report: (measured: object) => Record<string, string> }>(
    'comparison/report.js',
  );
  const drivers = { conclave: await faultyQueue('none'), other: await faultyQueue('crashes') };
  const peers = { conclave: { title: 'Conclave' }, other: { title: 'Other' }, absent: { title: 'Absent' } };
  const { machine, rates } = report({
    suite: { markerPrefix: '', peers },
    testbed: { versions: [], missing: { absent: 'needs a server' }, drivers },
    compared: [await compareQueues(drivers)],
    stressTests: [],
  });

  expect(rates).toMatch(/^\| Jobs \| [\d,.]+ ± 0 % \| failed \| skipped \|$/m);
  expect(machine).toContain('| Absent | Skipped: needs a server |');
  expect(machine).toContain('| Other | Failed in "Jobs": a worker exited with status 3 |');
});

it("the report relates Conclave's time to the baseline's time, unless the baseline failed", async () => {
  const { report } = await load<{ report: (measured: object) => Record<string, string> }>(
    'comparison/report.js',
  );
  const peers = { conclave: { title: 'Conclave' }, go: { title: 'Go' } };
  const scenario = { title: 'Round', peers, tables: ['times'] };
  const took = (value: number): object => ({ elapsedMs: { value, spread: 0 } });
  const { times } = report({
    suite: { markerPrefix: '', peers, baseline: 'go' },
    testbed: { versions: [], missing: {}, drivers: {} },
    compared: [
      { scenario, results: { conclave: took(2), go: took(8) }, faults: {} },
      { scenario, results: { conclave: took(2) }, faults: { go: 'hung' } },
    ],
    stressTests: [],
  });

  expect(times).toContain('| Round | 2 ms ± 0 % | 8 ms ± 0 % | 0.25 |');
  expect(times).toContain('| Round | 2 ms ± 0 % | failed |  |');
});

it('the report names the versions of the peers, and gives the range of a figure that varies by over half', async () => {
  const { report } = await load<{ report: (measured: object) => Record<string, string> }>(
    'comparison/report.js',
  );
  const { compare } = await load<{ compare: (...args: unknown[]) => Promise<Comparison> }>(
    'comparison/rounds.js',
  );
  const peers = { conclave: { title: 'Conclave' }, go: { title: 'Go', version: '3.6.1' } };
  const scenario = { title: 'Round', task: { use: 'lock' }, peers, tables: ['times', 'latencies'] };
  const taking = (...rounds: number[]): object => ({
    measure: () => ({ elapsedMs: rounds[0], latencies: [1, rounds.shift()] }),
  });
  const drivers = { conclave: taking(99, 10, 15, 9), go: taking(99, 10, 16, 9) };

  const { machine, times, latencies } = report({
    suite: { markerPrefix: '', peers, baseline: 'go' },
    testbed: { versions: ['etcd 3.5.0'], missing: {}, drivers },
    compared: [await compare(scenario, drivers, 3)],
    stressTests: [],
  });

  expect(machine).toMatch(/, etcd 3\.5\.0, Go 3\.6\.1$/);
  expect(times).toContain('| Round | 10 ms ± 50 % | 9 to 16 ms |  |');
  expect(latencies).toContain('| Round | 1 / 10 ms | 1 / 9 to 16 ms |');
});

it('the benchmark rejects a checkout that is not built', async () => {
  const running = run(process.execPath, ['bench/main.js', 'startup'], {
    cwd: root,
    env: { BENCH_CHECKOUT: folder },
  });
  await expect(running).rejects.toThrow(`${folder} is not a built checkout`);
});

it('the benchmark writes figures between their markers, and leaves the rest of the page unchanged', async () => {
  const { replaceSections } = await load<{
    replaceSections: (text: string, parts: Record<string, string>) => string;
  }>('comparison/results-file.js');
  const page =
    'a\n\n<!-- measured: rates -->\n\nold\n\n<!-- end -->\n\nb\n\n<!-- measured: costs -->\n\n<!-- end -->\n';
  const written = replaceSections(page, { rates: 'new' });

  expect(written).toBe(page.replace('old', 'new'));
  expect(replaceSections(written, { rates: 'new' })).toBe(written);
  expect(replaceSections(page, { costs: '1' })).toBe(page.replace('costs -->\n\n', 'costs -->\n\n1\n\n'));
  expect(() => replaceSections(page, { elsewhere: '1' })).toThrow('elsewhere');
});

it.each([
  ['keeps a steady figure', { durationMs: 10 }, [9, 100, 125, 90], { value: 100, spread: 25 }, 10],
  [
    'repeats a noisy one',
    { durationMs: 10 },
    [9, 100, 130, 90, 9, 50, 20, 50],
    { value: 50, spread: 60 },
    40,
  ],
  [
    'repeats with more handoffs',
    { times: 3 },
    [9, 100, 130, 90, 9, 50, 50, 50],
    { value: 50, spread: 0 },
    12,
  ],
])('a full run %s', async (_, task, rates, rate, length) => {
  const { compareOrRepeat } = await load<{
    compareOrRepeat: (scenario: object, drivers: object, rounds: number) => Promise<Comparison>;
  }>('comparison/rounds.js');
  const tasks: object[] = [];
  const conclave = { measure: (each: object) => ({ rate: rates[tasks.push(each) - 1] }) };

  const { results } = await compareOrRepeat({ task, peers: { conclave: {} } }, { conclave }, 3);

  expect(results).toMatchObject({ conclave: { rate } });
  expect(tasks).toHaveLength(rates.length);
  expect(Object.values(tasks.at(-1)!)).toEqual([length]);
});

it('a repeat raises both limits of a round, including those that a peer overrides', async () => {
  const { compareOrRepeat } = await load<{
    compareOrRepeat: (scenario: object, drivers: object, rounds: number) => Promise<Comparison>;
  }>('comparison/rounds.js');
  const tasks: object[] = [];
  const writes = { measure: (each: object) => ({ rate: tasks.push(each) }) };

  await compareOrRepeat(
    { task: { times: 1, durationMs: 10 }, peers: { writes: { times: 5 } } },
    { writes },
    3,
  );

  expect(tasks.at(-1)).toEqual({ times: 20, durationMs: 40 });
});
