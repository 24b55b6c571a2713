import { equal } from 'node:assert/strict';
import { prefix } from 'conclave';
import { listOf, repeat, startWorker } from '../scenario.js';

const timeZones = Intl.supportedValuesOf('timeZone');
const dayMs = 86_400_000;

export async function run({ connect, phase, until, wallNow }, size) {
  // All expressions differ, and match once a year, months from now.
  const month = 1 + new Date(wallNow() + 180 * dayMs).getUTCMonth();
  const schedules = listOf(size, (i) => ({
    name: `s-${i}`,
    when: {
      cron: `${i % 60} ${i % 23} ${1 + (i % 19)} ${month} *`,
      timeZone: timeZones[i % timeZones.length],
    },
    value: i,
  }));
  const first = await connect();
  const declare = (all) => first.queue('q').scheduleAll('customers', all);
  const earlier = schedules.map((schedule) => ({ ...schedule, value: 'earlier' }));
  await declare(earlier.slice(0, 1)); // starts maintenance
  await phase('declare', () => declare(earlier));
  await phase('declare again', () => declare(earlier));
  await phase('change all', () => declare(schedules));
  await first.close();

  const client = await connect();
  const queue = client.queue('q');
  await phase('list', async () => equal((await queue.schedules()).length, size));
  await queue.pause(); // keeps the cost of handling jobs out of the next phase
  await backdate(client.store, 365 * dayMs);
  await phase('take over and fire all', async () => {
    await startWorker(connect, 'q');
    await until(async () => (await queue.inspect()).ready === size);
  });
  await phase('change a tenth, one by one', async () => {
    for (const { name, when } of schedules.slice(0, size / 10)) await queue.schedule(name, when, 'changed');
  });
  await phase('remove a tenth', () => queue.scheduleAll('customers', schedules.slice(0, -size / 10)));
  equal((await queue.schedules()).length, size - Math.floor(size / 10));
}

/** Simulates downtime, which a run in real time cannot wait for. */
async function backdate(store, ms) {
  const { kvs } = await store.get(prefix('conclave/queue/q/schedule/'));
  await repeat(kvs.length, (i) => {
    const record = JSON.parse(Buffer.from(kvs[i].value).toString());
    return store.put(kvs[i].key, JSON.stringify({ ...record, upTo: record.upTo - ms }));
  });
}
