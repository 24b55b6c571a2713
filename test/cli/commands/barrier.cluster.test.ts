import { describe, expect, it } from 'vitest';
import { mentioning } from '../../support/mentioning.js';
import { commandLine } from '../fixture.js';

const cli = commandLine();

describe('conclave barrier', () => {
  it('meets a library client at a barrier and prints the round', async () => {
    const meeting = cli.other.cyclicBarrier(cli.name, { parties: 2 }).wait();
    const { status, stdout, stderr } = await cli.run('barrier', 'meet', cli.name, '--parties', '2', '--json');
    expect([status, stderr]).toEqual([0, '']);
    const { round } = await meeting;
    expect(JSON.parse(stdout)).toMatchObject({ name: cli.name, round: String(round) });
  });

  it('exits with 64 if another party arrives with its id', async () => {
    const barrier = cli.other.cyclicBarrier(cli.name, { parties: 2 });
    const replaced = cli.run('barrier', 'meet', cli.name, '--parties', '2', '--id', 'host-7');
    for await (const { arrived } of barrier.observe()) if (arrived === 1) break;
    const meeting = barrier.wait({ id: 'host-7' });
    const { status, stderr } = await replaced;
    expect(status).toBe(64);
    expect(stderr).toMatch(mentioning('host-7'));
    await Promise.all([meeting, barrier.wait()]);
  });

  it('exits with 75 if not all parties arrive before the timeout', async () => {
    const { status, stderr } = await cli.run(
      'barrier',
      'meet',
      cli.name,
      '--parties',
      '3',
      '--timeout',
      '200ms',
    );
    expect(status).toBe(75);
    expect(stderr).toMatch(mentioning(cli.name));
  });

  it('counts each id once at a latch and waits until all have arrived', async () => {
    const arrive = ['arrive', cli.name, '--count', '2', '--id', 'a'];
    expect((await cli.run('barrier', ...arrive)).stdout).toMatch(mentioning(1));
    expect(JSON.parse((await cli.run('barrier', ...arrive, '--json')).stdout)).toMatchObject({
      isCounted: false,
      remaining: 1,
    });
    expect((await cli.run('barrier', 'await', cli.name, '--count', '2', '--timeout', '100ms')).status).toBe(
      75,
    );
    await cli.other.latch(cli.name, { count: 2 }).arrive();
    expect((await cli.run('barrier', 'await', cli.name, '--count', '2')).status).toBe(0);
    expect((await cli.run('barrier', 'reset', cli.name, '--count', '2')).status).toBe(0);
    expect(await cli.other.latch(cli.name, { count: 2 }).remaining()).toBe(2);
  });

  it('closes and opens a gate, by name or by raw key', async () => {
    for (const place of [[cli.name], ['--path', `/raw/${cli.name}`]]) {
      expect(await cli.run('barrier', 'close', ...place)).toEqual({ status: 0, stdout: '', stderr: '' });
      expect((await cli.run('barrier', 'close', ...place)).status).toBe(75);
      expect((await cli.run('barrier', 'wait', ...place, '--timeout', '100ms')).status).toBe(75);
      expect((await cli.run('barrier', 'open', ...place)).status).toBe(0);
      expect((await cli.run('barrier', 'wait', ...place)).status).toBe(0);
    }
  });
});
