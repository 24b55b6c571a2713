import { expect, it } from 'vitest';
import { ConclaveProgram } from './conclave-program.js';
import { commandLine } from './fixture.js';

const cli = commandLine();

function start(...args: string[]): ConclaveProgram {
  return new ConclaveProgram(args, {
    CONCLAVE_ENDPOINTS: cli.cluster.endpoints.join(),
    NODE_OPTIONS: '--report-on-signal --report-filename=stderr --report-exclude-network',
  });
}

async function requestReport(program: ConclaveProgram): Promise<void> {
  program.child.kill('SIGUSR2');
  await program.printed('reportVersion');
}

it('keeps its lock after a diagnostic report', async () => {
  await using holder = start('lock', cli.name);
  await holder.printed('token');
  await requestReport(holder);
  await cli.run('release', cli.name, '--force');
  expect((await holder.ended).status).toBe(76);
});

it('keeps running jobs after a diagnostic report', async () => {
  await using worker = start('queue', 'work', cli.name, '--', 'cat');
  await cli.other.queue(cli.name).enqueue('first job');
  await worker.printed('first job');
  await requestReport(worker);
  await cli.run('queue', 'push', cli.name, 'second job');
  await expect.poll(() => worker.stdout).toBe('first job\nsecond job\n');
});
