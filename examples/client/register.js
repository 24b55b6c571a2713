// Service registration: instances join a group under a lease that is renewed automatically, and clients watch the group.
// One instance leaves normally. The other runs in a child process and is killed, so it is removed when its lease expires.
import { fork } from 'node:child_process';
import { connect } from 'conclave';
import { target } from './target.js';

const sessionTtlMs = 2_000; // The minimum, to keep the example short. The default is 15 seconds.
const isOther = process.env.INSTANCE !== undefined;

const conclave = await connect({ endpoints: target.split(','), sessionTtlMs });
const service = conclave.group('service');
// The other instance stays registered until it is killed.
if (isOther) await service.join(process.env.INSTANCE, { id: 'other' });
else await main();

async function main() {
  try {
    const own = await service.join('10.0.0.1:8080', { id: 'own' });
    const { members } = await service.members();
    console.log(`members: ${members.map(textOf).join(' ')}`);
    // A child process cannot connect to the in-memory engine of this process.
    const other = target === 'memory:' ? undefined : startOther();
    if (!other) void own.leave();
    for await (const { joined, left } of service.watch()) {
      for (const member of joined) console.log(`joined: ${textOf(member)}`);
      for (const member of left) console.log(`left: ${textOf(member)}`);
      if (joined.some(({ id }) => id === 'other')) other.kill('SIGKILL');
      if (left.some(({ id }) => id === 'other')) void own.leave();
      if (left.some(({ id }) => id === 'own')) break;
    }
  } finally {
    await conclave.close();
  }
}

function startOther() {
  const env = { ...process.env, INSTANCE: '10.0.0.2:8080' };
  return fork(import.meta.filename, process.argv.slice(2), { env });
}

function textOf({ id, value }) {
  return `${id}=${value}`;
}
