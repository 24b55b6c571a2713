import { beforeEach, expect, it, vi } from 'vitest';
import { putByGateway } from './rig/gateway.js';
import { skipIf } from './rig/skip.js';
import { lacks } from './rig/tools.js';
import { Testbed } from './testbed.js';

beforeEach(skipIf(lacks('etcd')));

it('a run that throws keeps its archive, so that it can be rechecked', async () => {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  const testbed = await Testbed.start({
    workload: 'register',
    tier: 'loopback',
    members: 1,
    clients: 0,
    seed: 1,
  });
  const running = async (): Promise<void> => {
    await using failing = testbed;
    await putByGateway(failing.rig.endpoints[0] ?? '', 'k', 'v');
    await failing.recorder.catchUp();
    throw new Error('it throws');
  };
  try {
    await expect(running()).rejects.toThrow('it throws');
    const { facts, evidence } = testbed.archive.read();
    expect(facts.workload).toBe('register');
    expect(evidence.changes.map(({ key }) => key)).toContain('k');
    expect(log).toHaveBeenCalledWith(expect.stringContaining(testbed.archive.directory));
  } finally {
    testbed.archive.remove();
    log.mockRestore();
  }
});
