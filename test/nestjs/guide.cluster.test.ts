import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { RecipePrograms } from '../recipes/recipe-programs.js';
import { Cluster } from '../support/rig/cluster.js';
import { installTimeoutMs } from '../support/rig/packages.js';
import { installNest } from './packages.js';

let cluster: Cluster;
let conclave: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
});

afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

describe.each([11, 12] as const)('on Nest %i', (nest) => {
  let programs: RecipePrograms;

  beforeAll(async () => {
    programs = new RecipePrograms({ endpoint: cluster.endpoints[0]!, packages: await installNest(nest) });
    return () => programs[Symbol.asyncDispose]();
  }, installTimeoutMs);

  it('the exception filter turns a lock timeout into a 503 that does not name the holder', async () => {
    const { url } = await programs.serve('guide/nestjs#2');
    await using hold = await conclave.mutex('stock').acquire();

    const response = await fetch(`${url}/recount`, { method: 'POST' });

    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1']);
    expect(await response.text()).not.toMatch(new RegExp(`stock|${hold.key}|${process.pid}`));
  });
});
