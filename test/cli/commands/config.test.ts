import { describe, expect, it, vi } from 'vitest';
import { findCommand } from '../../../src/cli/commands.js';
import { Failure } from '../../../src/cli/failure.js';
import type { Signals } from '../../../src/cli/signals.js';
// Commands import this lazily, and virtual time would run to its limit while the module loads.
import '../../../src/dashboard/overview/discover.js';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

/** Lets `config watch` stop immediately. */
const signals = { interruption: () => undefined, untilStopped: async () => {} } as unknown as Signals;

/** Runs a `config` command, and returns its exit status and its warnings about settings. */
async function run(world: World, client: Conclave, line: string): Promise<(number | string)[]> {
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  using _stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const { command, args } = findCommand(['config', ...line.split(' ')]);
  const running = command!.run(args, (_common, _settings, use) => use(client, signals, { options: {} }));
  const status = await world.run(running).catch((error: unknown) => {
    if (error instanceof Failure) return error.status;
    throw error;
  });
  return [status, ...stderr.mock.calls.map(([text]) => String(text)).filter((text) => /setting/.test(text))];
}

const warning = (name: string, tree: string, command: string): string =>
  `conclave: this command uses config("${name}"), which is separate from settings("${tree}"). If you mean a setting, run: conclave config ${command}\n`;

describe('a name that may mean a setting', () => {
  it('causes a warning in every command, whose advice changes the setting', async () => {
    await using world = await World.open();
    const client = await world.client({ namespace: 'shop' });
    const limits = client.settings('limits');
    await world.run(limits.ready().then(() => limits.set('rate', 10)));
    const about = (verb: string, rest = ''): string =>
      warning('limits/rate', 'limits', `${verb} --path shop/config/limits/rate${rest}`);

    expect(await run(world, client, 'get limits/rate')).toEqual([66, about('get')]);
    expect(await run(world, client, 'set limits/rate 20')).toEqual([0, about('set', ' VALUE')]);
    expect((await client.store.get('shop/config/limits%2Frate')).kvs).toHaveLength(1);
    for (const verb of ['get', 'watch', 'delete'])
      expect(await run(world, client, `${verb} limits/rate`)).toEqual([0, about(verb)]);
    await world.settle();
    expect(limits.current.get('rate')).toBe(10);

    expect(await run(world, client, 'set --path shop/config/limits/rate 20')).toEqual([0]);
    await world.settle();
    expect(limits.current.get('rate')).toBe(20);
  });

  it.each([
    ['limits', 'limits', 'limits/SETTING'],
    ['eu/limits/rate', 'eu', 'eu/limits/rate'],
    ['eu/limits/rate', 'eu/limits', 'eu%2Flimits/rate'],
  ])('%s is matched with the tree %s', async (name, tree, path) => {
    await using world = await World.open();
    const client = await world.client();
    await world.run(client.settings(tree).set('other', 1, { force: true }));
    const key = path.includes('%') ? `'conclave/config/${path}'` : `conclave/config/${path}`;
    expect(await run(world, client, `get ${name}`)).toEqual([66, warning(name, tree, `get --path ${key}`)]);
    expect(await run(world, client, `set ${name} 1`)).toEqual([
      0,
      warning(name, tree, `set --path ${key} VALUE`),
    ]);
  });

  it('causes a warning without a tree only until the value exists', async () => {
    await using world = await World.open();
    const client = await world.client();
    const first = warning('eu/orders', 'eu', 'set --path conclave/config/eu/orders VALUE');
    expect(await run(world, client, 'set eu/orders 1')).toEqual([0, first]);
    for (const line of [
      'set eu/orders 2',
      'get eu/orders',
      'watch eu/orders',
      'delete eu/orders',
      'set plain 1',
    ])
      expect(await run(world, client, line)).toEqual([0]);
  });

  it('works for a role that may not read the tree', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.deny(client, 'conclave/config/eu/');
    expect(await run(world, client, 'set eu/orders 1')).toEqual([0]);
    world.allow(client);
  });
});
