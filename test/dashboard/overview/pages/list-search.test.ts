import { expect, it } from 'vitest';
import { fixtureForEach, hang, times } from '../fixture.js';

const fixture = fixtureForEach();

/** Returns the names of the rows that the top bar finds, sorted. */
async function find(search: string): Promise<readonly string[]> {
  const { first } = await fixture.read({ view: 'home', search });
  return (Object.keys(first) as (keyof typeof first)[])
    .flatMap((list) => first[list].rows.map(({ name }) => name))
    .sort();
}

/** Makes `worker` take part in one resource of each kind. */
async function useEverything(): Promise<void> {
  const { api, worker } = fixture;
  await worker.mutex('lock').acquire();
  await api.election('election').campaign('leader');
  await fixture.wait(worker.election('election').campaign('eu-west'));
  await worker.gate('gate').close({ whileAlive: true });
  await worker.gate('gate2').close();
  await worker.doubleBarrier('double', { parties: 1 }).enter({ id: 'party-1' });
  await worker.latch('latch', { count: 2 }).arrive('shard-1');
  await worker.rateLimiter('limiter', { max: 5, perMs: 600_000 }).take();
  await api.group('group').join('', { id: 'member-1' });
  await fixture.wait(worker.group('group').join('', { id: 'member-1' }));
  await fixture.work(worker.queue('queue'), hang);
  await api.queue('queue').pause({ group: 'acme' });
  await fixture.world.advance(5_000);
}

it('finds a process, and all that it takes part in, as the tables print it', async () => {
  await useEverything();
  const { host, pid } = (await fixture.read({ view: 'processes', search: 'worker' })).page.rows[0]!;
  const all = ['double', 'election', 'gate', 'gate2', 'group', 'latch', 'limiter', 'lock', 'queue', 'worker'];

  expect(await find(`worker ${host}:${pid}`)).toEqual(all);
  for (const search of [`${pid}`, host, `${host}:${pid}`])
    expect(await find(search)).toEqual(expect.arrayContaining(all));
  expect(await find(`${host}:${pid}0`)).toEqual([]);
  expect(await find('acme')).toEqual(['queue']);
  expect(await find('party-1')).toEqual(['double']);
  expect(await find('eu-west')).toEqual(['election']);
});

it('the page of a process shows all that it takes part in', async () => {
  await useEverything();
  const [row] = (await fixture.read({ view: 'processes', search: 'worker' })).page.rows;

  const { roles } = (await fixture.read({ view: 'process', process: row! })).process;

  expect(roles.map(({ name, role, id = '' }) => `${name} ${role} ${id}`.trim())).toEqual([
    'double inside party-1',
    'gate closedWhileAlive',
    'gate2 closed',
    'queue worker',
    'group standby member-1',
    'election candidate',
    'limiter tokens',
    'latch arrived shard-1',
  ]);
});

it('finds a resource by its namespace and name, and a name that the tables shorten or escape', async () => {
  const long = times(60, (i) => i).join('/');
  const shop = fixture.api.inNamespace('shop');
  await Promise.all(['export', 'a\u202eb', long].map((name) => shop.mutex(name).acquire()));
  await fixture.api.mutex('exports').tryReserve({ owner: 'run-7', ttlMs: 600_000 });

  expect(await find('shop:export')).toEqual(['export']);
  expect(await find('shop:')).toHaveLength(3);
  expect(await find('shop')).toEqual(['api']);
  expect(await find('aU+202Eb')).toEqual(['a\u202eb']);
  expect(await find(`shop:${long.slice(0, 90)}…${long.slice(-29)}`)).toEqual([long]);
  expect(await find('the reservation of run-7')).toEqual(['exports']);
});
