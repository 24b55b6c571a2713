import { equal } from 'node:assert/strict';
import { repeat } from '../scenario.js';

export async function run({ connect, phase, sleep, until }, size) {
  const writer = (await connect()).settings('flags');
  const reader = (await connect()).settings('flags');
  const setAll = (value) => repeat(size, (i) => writer.set(`flag-${i}`, value));
  await phase('set', () => setAll('old'));
  const changes = reader.changes();
  await phase('load', async () => equal((await changes.next()).value.settings.size, size));
  await phase('change all', async () => {
    await setAll('new');
    const revision = await writer.set('last', 'new');
    await until(() => reader.revision === revision);
    equal(reader.current.get('flag-0'), 'new');
  });
  await phase('resync', () => sleep(16_000));
}
