import { beforeEach, expect, it } from 'vitest';
import { createUi } from '../../../../src/dashboard/ui/index.js';
import { mentioning } from '../../../support/mentioning.js';
import { fixtureForEach, mails } from '../fixture.js';

const fixture = fixtureForEach();
const thing = { namespace: 'conclave', kind: 'mutex', name: 'm' } as const;
const owner = 'Run-7';
let ticket: { key: string; fencingToken: string };

beforeEach(async () => {
  const { key, fencingToken } = (await fixture.api.mutex('m').tryReserve({ owner, ttlMs: 3_600_000 }))!;
  ticket = { key, fencingToken: String(fencingToken) };
});

const firstProblem = async () => (await fixture.read({ view: 'home' })).summary.problems[0]!;

it('shows and finds a reservation by its owner, without a session', async () => {
  await fixture.worker.mutex('other').acquire();
  const { page } = await fixture.read({ view: 'locks', search: 'run-7' });
  const since = '2023-11-14T22:13:20.000Z';
  const times = { since, heldSince: since, reservedUntil: '2023-11-14T23:13:20.000Z' };
  expect(page.rows.map(({ holders }) => holders)).toEqual([[{ ...ticket, owner, ...times }]]);
});

it('counts a reservation as a holder, but neither it nor its receipt as a session or process', async () => {
  const { page } = await fixture.read({ view: 'processes' });
  expect(page.rows).toMatchObject([{ name: 'api', holdCount: 0 }]);
  await using ui = createUi(fixture.viewer);
  const metrics = await (await fixture.world.run(ui.fetch(new Request('http://localhost/metrics')))).text();
  expect(metrics).toMatch(/^conclave_sessions\{.*\} 1$/m);
  expect(metrics).toMatch(/^conclave_lock_holders\{.*"mutex".*\} 1$/m);
});

it('reports no problem for a reservation that outlives its process', async () => {
  await fixture.api.close();
  await fixture.world.advance(600_000);
  expect((await fixture.read({ view: 'processes' })).page.rows).toEqual([]);
  expect(await fixture.problems()).toEqual([]);
});

it('names the owner for a blocked job and its process, and advises no release request', async () => {
  await fixture.enqueue('mails', 2);
  await fixture.work(fixture.worker.queue('mails'), ({ signal }) =>
    fixture.worker.mutex('m').acquire({ signal }),
  );
  await fixture.world.advance(200_000);

  const [problem] = (await fixture.read({ view: 'home' })).summary.problems;
  const symptom = {
    text: expect.stringMatching(mentioning('reservation', owner)) as string,
    processes: [{ name: 'worker' }],
  };
  expect(problem).toMatchObject({
    ...symptom,
    cause: 'lock-wait',
    consequences: [{ ...symptom, about: mails }],
  });
  expect(problem!.advice).not.toMatch(/request/i);
  const { process } = await fixture.read({ view: 'process', process: problem!.processes[0]! });
  expect(process.waits).toMatchObject([{ owner, holders: [] }]);
});

it('says how long a reservation with waiters lasts, and when an election has prolonged it', async () => {
  await fixture.wait(fixture.worker.mutex('m').acquire());
  await fixture.world.advance(600_000);
  const held = 'held by the reservation of "Run-7" for';
  expect((await firstProblem()).text).toContain(`${held} 10 m. It lasts at least 50 m more`);

  fixture.world.leaderChange();
  await fixture.world.advance(3_300_000);

  expect((await firstProblem()).text).toContain(
    `${held} 1 h. Its time ran out 5 m ago, but every etcd election or restart restarts it`,
  );
});

it('advises no force-release for a hold that its maxHoldMs will end', async () => {
  await fixture.api.mutex('limited').acquire({ maxHoldMs: 300_000 });
  await fixture.wait(fixture.worker.mutex('limited').acquire());
  await fixture.world.advance(100_000);

  const problem = await firstProblem();

  expect(problem.text).toContain('held by api for 1 m. Its maxHoldMs ends the hold in 3 m');
  expect(problem.advice).toBe('If you cannot wait that long, check on api and request a release.');
  const { page } = await fixture.read({ view: 'locks', search: 'limited' });
  expect(page.rows[0]!.holders[0]!.maxHoldUntil).toBe('2023-11-14T22:18:20.000Z');
});

it('does not round the remaining hours of a hold down to a day', async () => {
  await fixture.api.mutex('limited').acquire({ maxHoldMs: 48 * 3_600_000 });
  await fixture.wait(fixture.worker.mutex('limited').acquire());
  await fixture.world.advance(100_000);

  expect((await firstProblem()).text).toMatch(/ends the hold in 1 d 23 h$/);
});

it('still blames the lock that a holder with maxHoldMs is waiting for', async () => {
  await fixture.api.mutex('limited').acquire({ maxHoldMs: 3_600_000 });
  await fixture.wait(fixture.api.mutex('m').acquire());
  await fixture.wait(fixture.worker.mutex('limited').acquire());
  await fixture.world.advance(100_000);

  const { problems } = (await fixture.read({ view: 'home' })).summary;

  expect(problems.map(({ title }) => title)).toEqual(['Long wait for a reserved lock']);
});

it('still advises more permits for a semaphore whose holder has maxHoldMs', async () => {
  await fixture.api.semaphore('s', { limit: 1 }).acquire({ maxHoldMs: 300_000 });
  await fixture.wait(fixture.worker.semaphore('s', { limit: 1 }).acquire());
  await fixture.world.advance(100_000);

  expect(await firstProblem()).toMatchObject({ title: 'No free permit', advice: mentioning('resize()') });
});

it('sees no deadlock through the process that made the reservation', async () => {
  await fixture.worker.mutex('other').acquire();
  await fixture.wait(fixture.worker.mutex('m').acquire());
  await fixture.wait(fixture.api.mutex('other').acquire());
  await fixture.world.advance(70_000);
  expect(await fixture.causes()).toEqual(['lock-wait m > lock-wait other']);
});

it('rejects a release request, and names the owner after a force-release', async () => {
  await using ui = createUi(fixture.viewer, { allowChanges: true });
  const post = async (action: object): Promise<[number, string]> => {
    const body = JSON.stringify({ thing, reason: 'abandoned', ...action });
    const request = new Request('http://localhost/do', {
      method: 'POST',
      headers: { 'x-conclave': '1' },
      body,
    });
    const response = await fixture.world.run(ui.fetch(request));
    return [response.status, await response.text()];
  };
  expect(await post({ do: 'ask', fencingTokens: [ticket.fencingToken] })).toEqual([
    409,
    expect.stringContaining(owner),
  ]);
  expect(await post({ do: 'force', ...ticket })).toEqual([200, expect.stringContaining(owner)]);
  expect(await post({ do: 'force', ...ticket })).toEqual([409, expect.not.stringContaining('process')]);
});
