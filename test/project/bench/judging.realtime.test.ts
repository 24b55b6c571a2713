import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { root } from '../program.js';
import { mentioning } from '../../support/mentioning.js';

/** Loads a benchmark module, which is plain JavaScript without type declarations. */
const load = async <T>(file: string): Promise<T> => (await import(join(root, 'bench', file))) as T;

interface Side {
  readonly faults?: readonly string[];
  measure(task: object, processes: number): Promise<unknown>;
  close(): Promise<void>;
}

type NewSide = new (command: string[], server: object) => Side;

const folder = mkdtempSync(join(tmpdir(), 'conclave-bench-test-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('the benchmark rejects a lock that had two concurrent holders', async () => {
  const { LockSide } = await load<{ LockSide: NewSide }>('comparison/lock-side.js');
  const noServer = { address: '', folder, cpuMs: () => 0, commits: () => 0 };
  const worker = join(root, 'bench/peers/worker.js');
  const side = new LockSide([process.execPath, worker, '../../test/project/bench/unlocked'], noServer);
  const task = { use: 'lock', name: 'one', tasks: 1, times: 20, forMs: 60_000 };

  await side.measure({ ...task, sessions: 1 }, 1); // a single session passes
  await expect(side.measure({ ...task, sessions: 2 }, 1)).rejects.toThrow(mentioning(40, 'updates'));
  await side.close();
});

async function careless(fault: string): Promise<Side> {
  const { QueueSide } = await load<{ QueueSide: NewSide }>('queue/queue-side.js');
  const noServer = { address: fault, cpuMs: () => 0, requests: () => 0 };
  const worker = join(root, 'bench/queue/worker.js');
  const side = new QueueSide([process.execPath, worker, '../../../test/project/bench/careless'], noServer);
  await side.measure(queueTask, 1); // the first run is correct
  return side;
}

const queueTask = { use: 'work', atATime: 1, perCall: 1, waiting: 5, forMs: 10, warmUp: 0 };

it('the benchmark rejects a queue that loses a job', async () => {
  const side = await careless('loses a job');
  await expect(side.measure(queueTask, 1)).rejects.toThrow(/\d+ jobs/);
  await side.close();
});

it('the benchmark reports a queue that delivers a job twice', async () => {
  const side = await careless('gives one out twice');
  expect(side.faults).toEqual([]);
  await side.measure(queueTask, 1);
  expect(side.faults).toEqual([expect.stringMatching(/\d+ jobs/)]);
  await side.close();
});

it('the benchmark writes figures between their markers, and leaves the rest of the page unchanged', async () => {
  const { fillIn } = await load<{ fillIn: (text: string, parts: Record<string, string>) => string }>(
    'comparison/page.js',
  );
  const page =
    'a\n\n<!-- measured: rates -->\n\nold\n\n<!-- end -->\n\nb\n\n<!-- measured: costs -->\n\n<!-- end -->\n';
  const written = fillIn(page, { rates: 'new' });

  expect(written).toBe(page.replace('old', 'new'));
  expect(fillIn(written, { rates: 'new' })).toBe(written);
  expect(fillIn(page, { costs: '1' })).toBe(page.replace('costs -->\n\n', 'costs -->\n\n1\n\n'));
  expect(() => fillIn(page, { elsewhere: '1' })).toThrow('elsewhere');
});
