// `npm run bench`. README.md describes the benchmarks and their options.
import { existsSync } from 'node:fs';
import { main as compare } from './comparison/main.js';

const names = [
  'production',
  'coordination',
  'queue',
  'replicated',
  'fleet',
  'history',
  'size',
  'failover',
  'neighbours',
  'dashboard',
  'search',
  'startup',
  'transport',
];
const args = process.argv.slice(2);
const [name = ''] = args;
if (name === '' || name.startsWith('--')) {
  await compare(args, (await import('./comparison/locks.js')).locks);
} else if (name === 'production') {
  await compare(args.slice(1), (await import('./production/production.js')).production);
} else if (name === 'coordination') {
  await compare(args.slice(1), (await import('./coordination/coordination.js')).coordination);
} else if (name === 'queue') {
  await compare(args.slice(1), (await import('./queue/queues.js')).queues);
} else if (name === 'replicated') {
  await compare(args.slice(1), (await import('./replicated/replicated.js')).replicated);
} else if (name === 'fleet') {
  await (await import('./fleet/main.js')).main(args.slice(1));
} else if (name === 'history') {
  await (await import('./fleet/history.js')).main(args.slice(1));
} else if (name === 'size') {
  await (await import('./size/main.js')).main(args.slice(1));
} else if (name === 'failover') {
  await (await import('./failover/failover.js')).main(args.slice(1));
} else if (name === 'neighbours') {
  await (await import('./neighbours/neighbours.js')).main(args.slice(1));
} else if (name === 'dashboard') {
  await (await import('./dashboard/dashboard.js')).main(args.slice(1));
} else if (name === 'search') {
  await (await import('./search.js')).main(args.slice(1));
} else if (name === 'startup') {
  (await import('./startup.js')).main(args.slice(1));
} else if (name === 'transport') {
  // Keep etcd's data in memory where possible, so that disk speed does not affect the results.
  if (existsSync('/dev/shm')) process.env.TMPDIR = '/dev/shm';
  await import('./transport.js');
} else {
  console.error(`unknown benchmark ${JSON.stringify(name)}; expected one of: ${names.join(', ')}`);
  process.exitCode = 64;
}
