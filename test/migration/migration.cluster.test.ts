import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../support/eventually.js';
import { Cluster } from '../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../support/rig/packages.js';
import { reservePort } from '../support/rig/ports.js';
import { type Idiom, idioms, observe } from './idioms.js';

let packages: string;
let endpoints: readonly string[];
let redisPort: number;

beforeAll(async () => {
  packages = await fromNpm('bullmq@6.9.14', 'ioredis@6.2.0', 'bull@4.16.5');
}, installTimeoutMs);

beforeAll(async () => {
  const cluster = await Cluster.start();
  endpoints = cluster.endpoints;
  return () => cluster.dispose();
});

beforeAll(async () => {
  redisPort = (await reservePort()).port;
  const cwd = mkdtempSync(join(tmpdir(), 'conclave-redis-'));
  const redis = spawn('redis-server', ['--bind', '127.0.0.1', '--port', String(redisPort), '--save', ''], {
    cwd,
  });
  await once(redis, 'spawn');
  const exited = once(redis, 'exit');
  let log = '';
  redis.stdout.on('data', (text) => (log += String(text)));
  await eventually(() => expect(log).toContain('Ready to accept connections'));
  return async () => {
    redis.kill();
    await exited;
    rmSync(cwd, { recursive: true });
  };
});

function expectedOf({ same, differences = {} }: Idiom, side: 0 | 1): object {
  const fields = Object.values(differences).flatMap((each) => Object.entries(each));
  return { ...same, ...Object.fromEntries(fields.map(([name, values]) => [name, values[side]])) };
}

// migration.md: bullmq-worker
// migration.md: silent-differences
// migration.md: from-bullmq
// migration.md: from-bull
describe.each(Object.entries(idioms))('%s and Conclave differ only as the guide states', (library, rows) => {
  it.concurrent.each(Object.entries(rows))('%s', async (_, idiom) => {
    const observed = await observe(library, idiom, { packages, redisPort, endpoints });

    expect(observed).toEqual({ before: expectedOf(idiom, 0), after: expectedOf(idiom, 1) });
  });
});
