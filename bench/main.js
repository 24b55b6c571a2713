// `npm run bench` compares the locks of Conclave with others, `npm run bench -- queue` its queues; `npm run bench -- transport`
// measures the cost of a request.
import { existsSync } from 'node:fs';
import { main as compare } from './comparison/main.js';

const names = ['queue', 'transport'];
const args = process.argv.slice(2);
const [name = ''] = args;
if (name === '' || name.startsWith('--')) {
  await compare(args, (await import('./comparison/locks.js')).locks);
} else if (name === 'queue') {
  await compare(args.slice(1), (await import('./queue/queues.js')).queues);
} else if (name === 'transport') {
  // The disk is not what is measured: etcd keeps its data in memory where that is possible.
  if (existsSync('/dev/shm')) process.env.TMPDIR = '/dev/shm';
  await import('./transport.js');
} else {
  console.error(`there is no measurement ${JSON.stringify(name)}, only ${names.join(', ')}`);
  process.exitCode = 64;
}
