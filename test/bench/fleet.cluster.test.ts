import { expect, it } from 'vitest';
import { isBuilt } from '../../scripts/etcd-versions.js';
import { root, run } from '../project/program.js';

const steady = 'workers=4 producers=4 load=0.7 minMs=2000 warmUpMs=200 --rounds 1';

/** Runs the benchmark, and returns the rows of its table, with their cells by heading. */
async function rowsOf(args: string): Promise<Record<string, number>[]> {
  const command = ['bench/main.js', 'fleet', ...args.split(' ')];
  const output = await run(process.execPath, command, {
    cwd: root,
    env: { BENCH_CHECKOUT: root },
    timeoutMs: 110_000,
  });
  const [heading = '', ...lines] = output
    .split('\n')
    .filter((line) => line && !line.startsWith('bullmq skipped'));
  const names = heading.match(/(% )?\S+( ms| %(?= {2}))?/g) ?? [];
  return lines.map((line) => {
    const cells = line.split(/ +/).slice(-names.length);
    return Object.fromEntries(names.map((name, index) => [name, Number(cells[index])]));
  });
}

function expectMeasured(row: Record<string, number> | undefined, names: readonly string[]): void {
  for (const name of ['% ideal', ...names]) expect(row?.[name], name).toBeGreaterThan(0);
  expect(row?.['faults']).toBe(0);
}

it('the fleet benchmark runs every kind of fleet in virtual time', async () => {
  const suites = 'groups priorities delays rate maxRunning overload crash stall semaphore limiter counter';
  const rows = await rowsOf(`${suites} workers=10 jobs=20 --rounds 2`);

  expect(rows).toHaveLength(11);
  for (const row of rows) expectMeasured(row, ['requests', 'cost', 'kB', 'walked']);
});

it('the fleet benchmark runs on etcd, also with a checkout, and on Redis if it is installed', async () => {
  const [current, checkout, bullmq] = await rowsOf(`${steady} --real --peers conclave,checkout,bullmq`);

  for (const row of [current, checkout]) expectMeasured(row, ['requests', 'kB', 'srv ms', 'cli ms']);
  if (bullmq) expectMeasured(bullmq, ['cli ms']);
});

it('the fleet benchmark prints the spread and range below each row of real rounds', async () => {
  const [row, spread, min, max, ...others] = await rowsOf(`${steady} --rounds 2 --real --peers conclave`);

  expectMeasured(row, ['p50 ms']);
  expect(spread?.['p50 ms']).toBeGreaterThanOrEqual(0);
  expect(min?.['p50 ms']).toBeLessThanOrEqual(row!['p50 ms']!);
  expect(max?.['p50 ms']).toBeGreaterThanOrEqual(row!['p50 ms']!);
  expect(others).toEqual([]);
});

it('the fleet benchmark runs on three members with TLS and a role', async (context) => {
  if (!isBuilt('3.6')) context.skip('needs Go');
  const [row] = await rowsOf(`${steady} --production --peers conclave`);

  expectMeasured(row, ['requests', 'kB', 'srv ms', 'cli ms']);
});
