import { afterEach, beforeEach, expect, it } from 'vitest';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { createUi, type Ui } from '../../../src/dashboard/ui/index.js';
import type { Conclave, Gate } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';

const thing = { namespace: 'conclave', kind: 'gate', name: 'checkout' };

let world: World;
let admin: Conclave;
let gate: Gate;
let ui: Ui;

beforeEach(async () => {
  world = await World.open({ trace: false, members: 1 });
  admin = await world.client({ name: 'admin' });
  gate = (await world.client({ name: 'deploy' })).gate('checkout');
  ui = createUi(admin, { allowChanges: true });
  await gate.close();
});

afterEach(async () => {
  await world.run(ui.close());
  await world[Symbol.asyncDispose]();
});

async function shownRevisions(): Promise<readonly string[]> {
  await using overview = openOverview(admin);
  const view = await world.run(overview.read({ view: 'gates' }));
  return view.view === 'gates' ? view.page.rows.map(({ revision }) => revision) : [];
}

async function open(revision: unknown): Promise<unknown> {
  const body = JSON.stringify({ do: 'open', thing, revision });
  const init = { method: 'POST', headers: { 'x-conclave': '1' }, body };
  const response = await world.run(ui.fetch(new Request('http://localhost/do', init)));
  return { status: response.status, ...((await response.json()) as object) };
}

it('opens the gate that was shown, and a duplicate request changes nothing', async () => {
  const [revision] = await shownRevisions();
  expect(await open(revision)).toEqual({ status: 200, text: 'Gate checkout is open.' });
  expect(await shownRevisions()).toEqual([]);
  expect(await open(revision)).toEqual({ status: 200, text: 'Gate checkout is open.' });
});

it('keeps a gate closed that was closed again, even by the same process', async () => {
  const [revision] = await shownRevisions();
  await gate.open();
  await gate.close();
  const later = await shownRevisions();

  const response = await open(revision);

  expect(response).toMatchObject({ status: 409 });
  expect(JSON.stringify(response)).toMatch(mentioning('closed again by deploy'));
  expect(await shownRevisions()).toEqual(later);
});

it('rejects an invalid revision', async () => {
  for (const revision of [undefined, 7, '', '0', '-1', '1e3', '9'.repeat(19)])
    expect(await open(revision)).toMatchObject({ status: 400 });
  expect(await shownRevisions()).toHaveLength(1);
});
