import { expect, it } from 'vitest';
import { isBuilt } from '../../scripts/etcd-versions.js';
import { root, run } from '../project/program.js';
import { tables } from './table.js';

it(
  'the replicated benchmark runs every scenario with all available peers, and measures the round trip',
  { timeout: 300_000 },
  async (context) => {
    if (!isBuilt('3.6')) context.skip('needs Go');
    const command = ['bench/main.js', 'replicated', '--tiny'];
    const output = await run(process.execPath, command, { cwd: root, timeoutMs: 290_000 });

    const [rates = [], , roundTrips = []] = tables(output);
    expect(rates).toHaveLength(3);
    for (const [, rate] of rates) expect(rate).toMatch(/^[1-9][\d,.]* ± 0 %$/);
    expect(roundTrips).toHaveLength(3);
    for (const [, roundTrip] of roundTrips) expect(roundTrip).toMatch(/^[\d.]+ \/ [\d.]+ ms$/);
    expect(output, 'a peer that failed').not.toContain('| failed |');
    if (process.env['CI']) expect(output, 'a peer that was skipped').not.toContain(' skipped: ');
    expect(output, 'a peer that was skipped with its tools installed').not.toMatch(/ skipped: (?!needs )/);
  },
);
