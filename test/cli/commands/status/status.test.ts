import { expect, it } from 'vitest';
import { reportOf, type Viewport } from '../../../../src/cli/commands/status/report.js';
import { fixtureForEach, times } from '../../../dashboard/overview/fixture.js';
import { mentioning } from '../../../support/mentioning.js';

const fixture = fixtureForEach();
const pipe: Viewport = { width: Infinity, height: Infinity };
const terminal: Viewport = { width: 79, height: 22 };

async function report(viewport: Viewport): Promise<readonly string[]> {
  const home = await fixture.read({ view: 'home' });
  return reportOf(home, Date.parse(home.summary.at), viewport);
}

it('shows problems first, then the holders and their ages', async () => {
  await fixture.api.mutex('backup').acquire();
  await fixture.api.mutex('orders/42').acquire();
  await fixture.wait(fixture.worker.mutex('orders/42').acquire());
  await fixture.api.queue('mails').enqueue(1);
  await fixture.api.queue('mails').pause();
  await fixture.worker.election('cron').campaign('eu-1');
  await fixture.world.advance(192_000);

  expect((await report(terminal)).join('\n')).toMatchInlineSnapshot(`
    "etcd at member-1 is reachable; namespace conclave

    CRITICAL  Paused: queue mails was paused by api 3 m ago and has 1 ready job
              Resume the queue once the pause is no longer needed.
    warning   Long wait for a lock: worker has been waiting 3 m for lock orders/42,
              held by api for 3 m
              Check on api. Request a release, or force-release the lock if its
              holder hangs.

    LOCK       HOLDER  HELD FOR  WAITERS
    orders/42  api     3 m 12 s  1, for 3 m 12 s
    backup     api     3 m 12 s

    QUEUE  READY  OLDEST    RUNNING  WORKERS  WHY
    mails  1      3 m 12 s  0        paused   Paused

    ELECTION  LEADER  VALUE  FOR       CANDIDATES
    cron      worker  eu-1   3 m 12 s  0"
  `);
});

it('shows the time that a reservation has left at least, and a limited hold at most', async () => {
  await fixture.api.mutex('cart').tryReserve({ owner: 'checkout', ttlMs: 30 * 86_400_000 });
  await fixture.api.mutex('late').tryReserve({ owner: 'prolonged', ttlMs: 100_000 });
  await fixture.api.mutex('report').acquire({ maxHoldMs: 300_000 });
  await fixture.api.mutex('unlimited').acquire();
  await fixture.world.advance(60_000);
  fixture.world.leaderChange();
  await fixture.world.advance(60_000);

  const lines = await report(terminal);

  expect(lines.slice(-2).join(' ')).toMatch(mentioning('late', 'overdue', 'etcd election'));
  expect(lines.slice(-7, -2)).toEqual([
    'LOCK       HOLDER                HELD FOR  TIME LEFT',
    'cart       checkout (reserved)   2 m 0 s   ≥ 29 d 23 h',
    'late       prolonged (reserved)  2 m 0 s   overdue',
    'report     api                   2 m 0 s   ≤ 3 m 0 s',
    'unlimited  api                   2 m 0 s',
  ]);
});

it('does not show the limit of one reader as the time left of a shared lock', async () => {
  await fixture.api.rwLock('shared').read.acquire({ maxHoldMs: 300_000 });
  await fixture.worker.rwLock('shared').read.acquire();
  await fixture.world.advance(60_000);

  expect((await report(terminal)).at(-1)).toMatch(/ api \+1 +1 m 0 s$/);
});

it('escapes terminal control characters in all names', async () => {
  const name = 'a\x1b[2J\n\r\x9b\u202e';
  const client = await fixture.world.client({ holder: name, namespace: name });
  await Promise.all([
    client.mutex(name).acquire(),
    client.election(name).campaign(name),
    client.gate(name).close(),
  ]);
  await Promise.all([client.queue(name).enqueue(1), client.group(name).join(name)]);
  await fixture.world.advance(60_000);

  for (const viewport of [pipe, terminal]) {
    const text = (await report(viewport)).join('');
    expect(text).toContain('a\\u{1b}[2J');
    expect(text).not.toMatch(/[\p{Cc}\p{Cf}]/u);
  }
});

it.each([0, 1, 60])('fits any screen with %d problems and counts the omitted rows', async (gates) => {
  await fixture.putKeys(times(50, (i) => `conclave/lock/${'long'.repeat(50)}${i}/1`));
  await fixture.putKeys(times(gates, (i) => `conclave/gate/${i}`));

  for (const viewport of [terminal, { width: 40, height: 15 }, { width: 200, height: 20 }]) {
    const lines = await report(viewport);
    expect(lines.length).toBeLessThanOrEqual(viewport.height);
    expect(lines.filter(({ length }) => length > viewport.width)).toEqual([]);
    // The count covers all 50 locks if no row fits, and otherwise the locks after the last row.
    const shown = lines.filter((line) => line.startsWith('long')).length;
    expect(lines.join('\n')).toMatch(mentioning(50 - shown));
  }
});

it('omits advice before it omits a problem or a table', async () => {
  await fixture.putKeys(times(12, (i) => `conclave/gate/${i}`));
  const text = (await report({ width: 200, height: 22 })).join('\n');
  // Advice is the indented line below its problem.
  expect([/^warning/gm, /^ +\S/gm, /^GATE/gm].map((part) => text.match(part)?.length)).toEqual([12, 4, 1]);
});

/** Creates a deadlock that blocks the handler of a queue. */
async function blockQueue(name: string): Promise<void> {
  const [first, second, worker] = await Promise.all(
    ['first', 'second', 'worker'].map((role) => fixture.world.client({ holder: `${name}-${role}` })),
  );
  await first!.mutex(`${name}/a`).acquire();
  await second!.mutex(`${name}/b`).acquire();
  await fixture.wait(first!.mutex(`${name}/b`).acquire());
  await fixture.wait(second!.mutex(`${name}/a`).acquire());
  await worker!.queue(name).enqueueAll([{ value: 1 }, { value: 2 }]);
  await fixture.wait(
    worker!.queue(name).work(({ signal }) => worker!.mutex(`${name}/a`).run(() => {}, { signal })),
  );
}

it('shows the consequences of a root cause beneath it, followed by the advice', async () => {
  await blockQueue('refunds');
  await fixture.world.advance(300_000);

  const text = (await report(pipe)).join('\n');

  expect(text).toMatch(/^CRITICAL {2}.*deadlock.*\n {10}- .*queue refunds.*\n( {10}- .*\n)* {10}[A-Z]/im);
  expect(text.match(/^(CRITICAL|warning)/gm)).toHaveLength(1);
  expect(text).toMatch(/^QUEUE .* WHY\nrefunds .* lock$/m);
});

it('shortens root causes to one line that names the affected queues, before it omits any', async () => {
  for (let i = 0; i < 6; i++) await blockQueue(`q${i}`);
  await fixture.world.advance(300_000);

  const lines = await report(terminal);

  expect(lines.length).toBeLessThanOrEqual(terminal.height);
  expect(lines.filter((line) => line.startsWith('CRITICAL'))).toHaveLength(6);
  expect(lines.findLast((line) => line.startsWith('CRITICAL'))).toMatch(/; affects q\d/);
});

it('lists barriers, latches and rate limiters', async () => {
  await fixture.wait(fixture.api.doubleBarrier('migration', { parties: 3 }).enter());
  await fixture.wait(fixture.api.rateLimiter('partner', { max: 100, perMs: 90_000 }).take());
  await fixture.world.advance(5_000);

  const text = (await report(pipe)).join('\n');

  expect(text).toMatch(/^BARRIER .*\nmigration +double +arriving +1 of 3/m);
  expect(text).toMatch(/^RATE LIMITER .*\npartner +100 per 90 s +1$/m);
});

it('freezes the ages while etcd is unavailable', async () => {
  await fixture.api.mutex('backup').acquire();
  await fixture.world.advance(30_000);
  await report(pipe);
  fixture.world.partition(fixture.viewer);
  await fixture.world.advance(45_000);

  const lines = await report(pipe);
  expect(lines[0]).toMatch(mentioning('member-1', '45 s'));
  expect(lines.at(-1)).toBe('backup  api     30 s');
});
