import { equal } from 'node:assert/strict';
import { repeat } from '../scenario.js';

export async function run({ connect, phase, sleep }, size) {
  const owner = await connect();
  const group = (await connect()).group('g');
  const members = [];
  await phase('join', () =>
    repeat(size, async (i) => members.push(await owner.group('g').join(`host-${i}`))),
  );
  await phase('list', async () => equal((await group.members()).members.length, size));
  const changes = group.watch();
  const next = async () => (await changes.next()).value;
  await phase('watch', async () => equal((await next()).joined.length, size));
  await phase('100 updates', async () => {
    await repeat(100, (i) => members[i].update('moved'));
    for (let updated = 0; updated < 100;) updated += (await next()).updated.length;
  });
  const emptied = (async () => {
    while ((await next()).members.length > 0);
  })();
  await phase('resync', () => sleep(16_000));
  await phase('leave', () => Promise.all([repeat(size, (i) => members[i].leave()), emptied]));
}
