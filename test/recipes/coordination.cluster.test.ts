import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { ConclaveProgram, until } from '../cli/conclave-program.js';
import { type Server, startServer } from '../support/rig/server.js';
import { RecipePrograms } from './recipe-programs.js';

let server: Server;
let conclave: Conclave;
let programs: RecipePrograms;

beforeAll(async () => {
  server = await startServer();
  conclave = await connect(server.endpoints[0]!);
  programs = new RecipePrograms({ endpoint: server.endpoints[0]! });
});

afterAll(async () => {
  await programs[Symbol.asyncDispose]();
  await conclave.close();
  await server.dispose();
});

it('the export in docs/guide/locks.md stops when its lock is force-released', async () => {
  const exporter = programs.start('guide/locks#3');
  await exporter.printed('exporting page 1');

  const env = { CONCLAVE_ENDPOINTS: server.endpoints[0]! };
  await using release = new ConclaveProgram(['release', 'export', '--force'], env);
  expect(await release.ended).toMatchObject({ status: 0 });

  await exporter.printed('export abandoned: ForcedRelease: mutex "export" was force-released');
  expect(exporter.stdout).not.toContain('page 60');
});

it('the leader in docs/guide/elections.md hands over to its own zone on SIGTERM', async () => {
  const election = conclave.election('replicator');
  const join = async (zone: string, position: number): Promise<ConclaveProgram> => {
    const replica = programs.start('guide/elections#4', { ZONE: zone });
    await until(async () => (await election.candidates()).length === position, `${zone} campaigns`);
    return replica;
  };
  const leader = await join('east', 1);
  const remote = await join('west', 2);
  const nearby = await join('east', 3);
  await leader.printed('replicating');

  leader.child.kill('SIGTERM');

  expect(await leader.ended).toMatchObject({ status: 0, stderr: '' });
  await nearby.printed('replicating');
  expect(remote.stdout).toBe('');
});
