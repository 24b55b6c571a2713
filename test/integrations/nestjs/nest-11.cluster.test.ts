import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { installNest } from './packages.js';

const load = createRequire(join(await installNest(11), 'package.json'));
for (const name of ['common', 'core', 'schedule', 'terminus'])
  vi.doMock(`@nestjs/${name}`, () => load(`@nestjs/${name}`) as object);

const { nestContract } = await import('./nest.contract.js');
nestContract();

it('runs against the Nest version that this file installed', async () => {
  const { NestFactory } = await import('@nestjs/core');
  expect(NestFactory).toBe((load('@nestjs/core') as Record<string, unknown>)['NestFactory']);
});
