import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { root } from '../project/program.js';
import { mentioning } from '../support/mentioning.js';

/** Loads a benchmark module, which is plain JavaScript without type declarations. */
const load = async <T>(file: string): Promise<T> => (await import(join(root, 'bench', file))) as T;

interface Side {
  readonly faults?: readonly string[];
  measure(task: object, processes: number): Promise<unknown>;
  close(): Promise<void>;
}

type NewSide = new (command: string[], server: object, options?: object) => Side;

const folder = mkdtempSync(join(tmpdir(), 'conclave-bench-test-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('the benchmark rejects a lock that had two concurrent holders', async () => {
  const { LockSide } = await load<{ LockSide: NewSide }>('comparison/lock-driver.js');
  const noServer = { address: '', folder, cpuMs: () => 0, commits: () => 0, requests: () => 0 };
  const worker = join(root, 'bench/peers/worker.js');
  const side = new LockSide([process.execPath, worker, '../../test/bench/unlocked'], noServer);
  const task = { use: 'lock', name: 'one', tasks: 1, times: 20, forMs: 60_000 };

  await side.measure({ ...task, sessions: 1 }, 1); // a single session passes
  await expect(side.measure({ ...task, sessions: 2 }, 1)).rejects.toThrow(mentioning(40, 'updates'));
  await side.close();
});

const idleServer = { address: '', cpuMs: () => 0, requests: () => 0 };

it.each([
  ['two leaders around a resignation', { use: 'resign', times: 9 }, /two leaders/],
  ['two leaders around a crash', { use: 'crash', elections: 2, withinMs: 1_000 }, /two leaders/],
  ['a barrier that does not wait for a late party', { use: 'barrier', parties: 3 }, /before all parties/],
])('the benchmark rejects %s', async (_, task, message) => {
  const { CoordinationSide } = await load<{ CoordinationSide: NewSide }>(
    'coordination/coordination-driver.js',
  );
  const worker = join(root, 'bench/coordination/worker.js');
  const command = [process.execPath, worker, '../../test/bench/uncoordinated'];
  const side = new CoordinationSide(command, idleServer);
  onTestFinished(() => side.close());

  await expect(side.measure(task, 2)).rejects.toThrow(message);
});

it('the benchmark times a barrier round from the first arrival, and rejects either kind of early pass', async () => {
  const { timeRounds } = await load<{
    timeRounds: (side: object, task: object, processes: number) => Promise<object>;
  }>('coordination/barriers.js');
  const first = { enteringAt: 10, enteredAt: 30, leavingAt: 40, leftAt: 60 };
  const withSecond = (second: object): Promise<object> => {
    const ask = (): object[] => [first, { ...first, ...second }];
    const side = { server: idleServer, open: () => {}, newName: () => '', askAll: () => [0], ask };
    return timeRounds(side, { parties: 2, times: 1 }, 1);
  };

  await expect(withSecond({ enteringAt: 20, leftAt: 70 })).resolves.toMatchObject({ tookMs: 60 });
  await expect(withSecond({ enteringAt: 31, enteredAt: 32 })).rejects.toThrow('a party entered before');
  await expect(withSecond({ leavingAt: 61, leftAt: 62 })).rejects.toThrow('a party left before');
});

/** Returns a peer whose first run is correct, and whose later runs have the fault. */
async function careless(fault: string, options: object = {}): Promise<Side> {
  const { QueueSide } = await load<{ QueueSide: NewSide }>('queue/queue-driver.js');
  const noServer = { address: fault, cpuMs: () => 0, requests: () => 0 };
  const worker = join(root, 'bench/queue/worker.js');
  const command = [process.execPath, worker, '../../../test/bench/faulty-queue'];
  const side = new QueueSide(command, noServer, options);
  onTestFinished(() => side.close());
  return side;
}

const queueTask = {
  use: 'work',
  queue: 'q',
  atATime: 1,
  perCall: 1,
  waiting: 5,
  forMs: 10,
  warmUpMs: 0,
  leadInMs: 0,
};

interface Comparison {
  readonly results: Readonly<Record<string, object>>;
  readonly faults: Readonly<Record<string, string>>;
}

/** Runs a warm-up round and one measured round. */
async function compareQueues(sides: Record<string, Side>): Promise<Comparison> {
  const { compare } = await load<{
    compare: (scenario: object, sides: object, rounds: number) => Promise<Comparison>;
  }>('comparison/rounds.js');
  const peers = { conclave: {}, other: {}, absent: {} };
  return compare({ name: 'jobs', title: 'Jobs', task: queueTask, peers }, sides, 1);
}

it.each([
  ['loses a job', /\d+ jobs were enqueued/],
  ['crashes', /exited with status 3/],
  ['hangs', /did not respond within 5000 ms/],
])('the benchmark continues without a peer that %s', { timeout: 30_000 }, async (fault, message) => {
  const other = await careless(fault, fault === 'hangs' ? { limitMs: 5_000 } : {});
  const { results, faults } = await compareQueues({ conclave: await careless('none'), other });

  expect(Object.keys(results)).toEqual(['conclave']);
  expect(faults['other']).toMatch(message);
  await other.measure(queueTask, 1); // the next scenario gets a new process and a new queue
});

it.each(['loses a job', 'gives one out twice', 'crashes'])(
  'the benchmark fails if the current Conclave %s',
  async (fault) => {
    const conclave = await careless(fault, { isCurrent: true });
    await expect(compareQueues({ conclave })).rejects.toThrow('conclave failed in jobs');
  },
);

it('the benchmark reports a queue that delivers a job twice', async () => {
  const side = await careless('gives one out twice');
  await side.measure(queueTask, 1);
  expect(side.faults).toEqual([]);
  await side.measure(queueTask, 1);
  expect(side.faults).toEqual([expect.stringMatching(/\d+ jobs/)]);
});

it('the report has a row for each peer that failed or was skipped', async () => {
  const { report } = await load<{ report: (measured: object) => Record<string, string> }>(
    'comparison/report.js',
  );
  const sides = { conclave: await careless('none'), other: await careless('crashes') };
  const peers = { conclave: { title: 'Conclave' }, other: { title: 'Other' }, absent: { title: 'Absent' } };
  const { machine, rates } = report({
    subject: { marks: '', peers },
    field: { versions: [], missing: { absent: 'needs a server' }, sides },
    compared: [await compareQueues(sides)],
    extremes: [],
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
  const took = (value: number): object => ({ tookMs: { value, spread: 0 } });
  const { times } = report({
    subject: { marks: '', peers, baseline: 'go' },
    field: { versions: [], missing: {}, sides: {} },
    compared: [
      { scenario, results: { conclave: took(2), go: took(8) }, faults: {} },
      { scenario, results: { conclave: took(2) }, faults: { go: 'hung' } },
    ],
    extremes: [],
  });

  expect(times).toContain('| Round | 2 ms ± 0 % | 8 ms ± 0 % | 0.25 |');
  expect(times).toContain('| Round | 2 ms ± 0 % | failed |  |');
});

it('the benchmark skips a release that the clone does not contain', async () => {
  const { unpack } = await load<{ unpack: (commit: string) => string }>('comparison/cache.js');
  expect(() => unpack('0000000')).toThrow('needs conclave-0000000.tar.gz');
});

it('the benchmark writes figures between their markers, and leaves the rest of the page unchanged', async () => {
  const { fillIn } = await load<{ fillIn: (text: string, parts: Record<string, string>) => string }>(
    'comparison/results-file.js',
  );
  const page =
    'a\n\n<!-- measured: rates -->\n\nold\n\n<!-- end -->\n\nb\n\n<!-- measured: costs -->\n\n<!-- end -->\n';
  const written = fillIn(page, { rates: 'new' });

  expect(written).toBe(page.replace('old', 'new'));
  expect(fillIn(written, { rates: 'new' })).toBe(written);
  expect(fillIn(page, { costs: '1' })).toBe(page.replace('costs -->\n\n', 'costs -->\n\n1\n\n'));
  expect(() => fillIn(page, { elsewhere: '1' })).toThrow('elsewhere');
});
